package deploy

import (
	"strings"

	"chancery.example/chancery.git/docs"
	"chancery.example/chancery.git/services/cluster/clustersettings"
)

// changelogSteps returns the changelog's section for a change of release; empty if there is none.
func changelogSteps(from, to string) string {
	var heading string
	switch order := clustersettings.CompareReleases(from, to); {
	case order < 0:
		heading = "\n### From " + clustersettings.ReleaseOf(from) + "\n"
	case order > 0:
		heading = "\n### Back to " + clustersettings.ReleaseOf(to) + "\n"
	default:
		return ""
	}
	changelog, _ := docs.Find("changelog")
	_, section, _ := strings.Cut(changelog.Markdown, heading)
	section, _, _ = strings.Cut(section, "\n#")
	return strings.TrimSpace(section)
}
