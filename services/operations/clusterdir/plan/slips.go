package plan

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/yamlsyntax"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file refuses lines of ClusterFile that every process would accept, but that nobody means. It judges only what is new or has changed,
// because a cluster that runs with such a line must stay manageable.

var (
	// secondPath begins inside a directory's name, as in "/a /b".
	secondPath = regexp.MustCompile(`[\s;:]/`)
	// variable has the name of its provider in the first group, which lacks the colon in ${SECRET}.
	variable = regexp.MustCompile(`\$\{([^}:]*:?)[^}]*\}`)
)

func (p *planner) refuseSlips() error {
	before := p.last.Cluster
	after := p.next.Cluster
	errs := []error{refuseChanged(before.Settings, after.Settings, after.Settings)}
	for _, m := range after.Machines {
		was, _ := lists.Find(before.Machines, func(other Machine) bool { return other.Host == m.Host })
		if err := refuseChanged(was.Settings, m.Settings, after.Settings); err != nil {
			errs = append(errs, fmt.Errorf("machine %q: %w", m.Host, err))
		}
	}
	if err := errors.Join(append(errs, refuseNewZone(before, after))...); err != nil {
		return fmt.Errorf("%s: %w", ClusterFile, err)
	}
	return nil
}

func refuseNewZone(before, after Cluster) error {
	for _, m := range after.Machines {
		isKnown := slices.ContainsFunc(before.Machines, func(other Machine) bool { return other.Zone == m.Zone })
		other, found := lists.Find(after.Machines, func(other Machine) bool {
			return other.Zone != m.Zone && strings.EqualFold(strings.TrimSpace(other.Zone), strings.TrimSpace(m.Zone))
		})
		if found && !isKnown {
			return fmt.Errorf("the zones %q and %q would count as two: spell them alike", other.Zone, m.Zone)
		}
	}
	return nil
}

// refuseChanged shows no value, which may be a secret.
func refuseChanged(before, after, ofCluster Settings) error {
	const providersKey = "config.providers"
	providers := configdef.SplitList(after[providersKey] + "," + ofCluster[providersKey])
	lacksProvider := func(match []string) bool {
		name, hasColon := strings.CutSuffix(match[1], ":")
		return !hasColon || !slices.Contains(providers, name)
	}
	var errs []error
	for _, key := range sortedKeys(after) {
		value := after[key]
		was, wasSet := before[key]
		switch {
		case wasSet && was == value:
		case slices.ContainsFunc(variable.FindAllStringSubmatch(value, -1), lacksProvider):
			errs = append(errs, fmt.Errorf("%s has a variable that nothing replaces: write the value itself, or a variable such as "+
				"${file:%s%s/NAME:KEY} with '%s: file'", key, InstallDir, filesDir, providersKey))
		case strings.TrimFunc(value, yamlsyntax.IsPasted) != value:
			errs = append(errs, fmt.Errorf("%s begins or ends with a typographic quote or an invisible character: type it again", key))
		case slices.Contains(dataDirKeys, key):
			errs = append(errs, refuseDirs(key, value))
		}
	}
	return errors.Join(errs...)
}

func refuseDirs(key, value string) error {
	dirs := absolute(value)
	switch {
	case secondPath.MatchString(strings.Join(configdef.SplitList(value), ",")):
		return fmt.Errorf("%s is %q, which would be one directory: separate directories with commas", key, value)
	case slices.ContainsFunc(configdef.SplitList(value), func(dir string) bool { return strings.HasPrefix(dir, "~") }):
		return fmt.Errorf("%s is %q, but ~ is no home directory here: write the whole path", key, value)
	case len(lists.Distinct(dirs)) < len(dirs):
		return fmt.Errorf("%s is %q, which has one directory twice; a relative path begins in %s", key, value, workingDir)
	}
	return nil
}
