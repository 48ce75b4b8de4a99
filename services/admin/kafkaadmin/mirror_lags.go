package kafkaadmin

import (
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
)

// maxLagCauses bounds the sentences about unknown lags, because each partition can have an error of its own.
const maxLagCauses = 3

// UnknownLags returns a sentence for each cause of a lag that is not known. The sentences have stored names.
func UnknownLags(mirrors []Mirror) (sentences []string) {
	byCause := map[string][]TopicPartition{}
	for _, m := range mirrors {
		for _, c := range m.Copies {
			// A mirror that was paused before it has seen its source has no lag to miss.
			if m.IsMirror() && c.CurrentLag() < 0 && (m.State != mirror.Paused || c.Outdated) {
				cause := whyUnknown(&c)
				byCause[cause] = append(byCause[cause], TopicPartition{m.Name, c.Number})
			}
		}
	}
	unnamed := 0
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		partitions := byCause[cause]
		if len(sentences) == maxLagCauses {
			unnamed += len(partitions)
			continue
		}
		subject := fmt.Sprintf("%s:%d", partitions[0].Topic, partitions[0].Partition)
		if len(partitions) > 1 {
			subject += " and " + phrase.Count(len(partitions)-1, "other partition")
		}
		sentences = append(sentences, fmt.Sprintf("the lag of %s is unknown, because %s", subject, cause))
	}
	if unnamed > 0 {
		sentences = append(sentences, "the lag of "+phrase.Count(unnamed, "more partition")+" is unknown for other causes")
	}
	return sentences
}

func whyUnknown(c *report.Copy) string {
	switch {
	case c.Stop != nil:
		return "the mirror has stopped"
	case c.Instance < 0:
		return "no mirroring instance has reported it"
	case c.Error != "":
		return "copying fails: " + c.Error
	case c.Outdated:
		return "the source does not answer"
	case c.SourceEnd < 0:
		return "the source has not answered yet"
	}
	return "the leader in this cluster has not answered yet"
}
