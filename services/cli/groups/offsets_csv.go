package groups

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka"
)

const offsetsForms = "expected TOPIC,PARTITION,OFFSET or GROUP,TOPIC,PARTITION,OFFSET, or a header with those titles"

// parseOffsetsCSV reads what 'kafka-consumer-groups.sh --reset-offsets --export' prints: TOPIC,PARTITION,OFFSET for one group, whose
// name is then empty, and GROUP,TOPIC,PARTITION,OFFSET for several. A spreadsheet may have added a header, semicolons or empty cells.
func parseOffsetsCSV(path string, data []byte, resolve tenantname.Func) ([]kafkaadmin.SavedOffsets, error) {
	lines, err := readCSV(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var columns offsetColumns
	var rows []offsetRow
	for i, line := range withoutCaption(lines) {
		switch {
		case line.isHeader():
			columns, err = titledColumns(line.cells)
			if err != nil {
				return nil, fmt.Errorf("%s:%d: %w", path, line.number, err)
			}
			continue
		case i == 0:
			columns = untitledColumns(len(line.cells))
		}
		r, err := columns.read(line)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w: %s", path, line.number, err, offsetsForms)
		}
		err = r.resolve(resolve)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, line.number, err)
		}
		rows = append(rows, r)
	}
	if len(rows) == 0 {
		return nil, fmt.Errorf("%s has no offsets: %s", path, offsetsForms)
	}
	return offsetsByGroup(path, rows)
}

// offsetRow is what a line of a file says.
type offsetRow struct {
	kafkaadmin.SavedOffset
	group string
	line  int
}

// resolve replaces the names that people write by the stored ones.
func (r *offsetRow) resolve(resolve tenantname.Func) (err error) {
	r.group, err = resolve(tenantname.Other, r.group)
	if err != nil {
		return err
	}
	r.Topic, err = resolve(tenantname.Topic, r.Topic)
	if err != nil {
		return err
	}
	return kafka.CheckTopicName(r.Topic)
}

// offsetsByGroup accepts an empty group only if all are empty, since --group then names it.
func offsetsByGroup(path string, rows []offsetRow) (groups []kafkaadmin.SavedOffsets, _ error) {
	type place struct{ group, partition string }
	namesGroups := slices.ContainsFunc(rows, func(r offsetRow) bool { return r.group != "" })
	lineOf := map[place]int{}
	index := map[string]int{}
	for _, r := range rows {
		at := place{r.group, r.Name()}
		if namesGroups && r.group == "" {
			return nil, fmt.Errorf("%s:%d: the group is empty: expected one in every line", path, r.line)
		}
		if earlier := lineOf[at]; earlier > 0 {
			return nil, fmt.Errorf("%s:%d: line %d has an offset for %q too: remove one of them", path, r.line, earlier, r.Name())
		}
		lineOf[at] = r.line
		if _, seen := index[r.group]; !seen {
			index[r.group] = len(groups)
			groups = append(groups, kafkaadmin.SavedOffsets{Group: r.group})
		}
		g := &groups[index[r.group]]
		g.Offsets = append(g.Offsets, r.SavedOffset)
	}
	return groups, nil
}

// csvLine has at least one cell, and its last one is not empty.
type csvLine struct {
	number int
	cells  []string
}

func readCSV(data []byte) (lines []csvLine, _ error) {
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data))
	r := csv.NewReader(strings.NewReader(text))
	r.FieldsPerRecord = -1
	for _, separator := range ";\t" {
		if strings.Count(text, string(separator)) > strings.Count(text, string(r.Comma)) {
			r.Comma = separator
		}
	}
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			return lines, nil
		}
		if err != nil {
			return nil, err
		}
		cells = output.Map(cells, strings.TrimSpace)
		for len(cells) > 0 && cells[len(cells)-1] == "" {
			cells = cells[:len(cells)-1]
		}
		if len(cells) > 0 {
			number, _ := r.FieldPos(0)
			lines = append(lines, csvLine{number, cells})
		}
	}
}

// withoutCaption drops the lines of a single cell above a header.
func withoutCaption(lines []csvLine) []csvLine {
	first := slices.IndexFunc(lines, func(l csvLine) bool { return len(l.cells) > 1 })
	if first >= 0 && lines[first].isHeader() {
		return lines[first:]
	}
	return lines
}

// isHeader looks for numbers too, because a group and a topic may be called like titles.
func (l csvLine) isHeader() bool {
	isNumber := func(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }
	return !slices.ContainsFunc(l.cells, isNumber) && slices.Contains(output.Map(l.cells, columnTitle), "partition")
}

// columnTitle returns our word for a title. Kafka's tools call the offset CURRENT-OFFSET or NEW-OFFSET.
func columnTitle(text string) string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return r < 'a' || r > 'z' })
	switch title := strings.Join(words, ""); title {
	case "groupid", "groupname", "consumergroup":
		return "group"
	case "topicname":
		return "topic"
	case "partitionid":
		return "partition"
	case "currentoffset", "newoffset", "committedoffset":
		return "offset"
	default:
		return title
	}
}

// offsetColumns are the positions of the cells in a line. That of the group is -1 if there is none.
type offsetColumns struct{ group, topic, partition, offset, width int }

func untitledColumns(cells int) offsetColumns {
	if cells <= 3 {
		return offsetColumns{group: -1, topic: 0, partition: 1, offset: 2, width: 3}
	}
	return offsetColumns{group: 0, topic: 1, partition: 2, offset: 3, width: 4}
}

func titledColumns(header []string) (offsetColumns, error) {
	titles := output.Map(header, columnTitle)
	if slices.Equal(titles[1:], []string{"topic", "partition", "offset"}) { // In Kafka's own order, the group may have any title.
		titles[0] = "group"
	}
	at := func(title string) int { return slices.Index(titles, title) }
	for _, title := range []string{"group", "topic", "partition", "offset"} {
		if at(title) < 0 && title != "group" {
			return offsetColumns{}, fmt.Errorf("the header has no column %s", strings.ToUpper(title))
		}
		if slices.Contains(titles[at(title)+1:], title) {
			return offsetColumns{}, fmt.Errorf("the header has two columns for the %s: remove one", title)
		}
	}
	return offsetColumns{at("group"), at("topic"), at("partition"), at("offset"), len(titles)}, nil
}

// zeroFraction is what a spreadsheet appends to a whole number. Three zeros are left alone, because 12.000 may be twelve thousand.
var zeroFraction = regexp.MustCompile(`[.,](00?|0{4,})$`)

func (c offsetColumns) read(line csvLine) (offsetRow, error) {
	cells := line.cells
	r := offsetRow{line: line.number}
	if len(cells) > c.width || len(cells) <= max(c.group, c.topic, c.partition, c.offset) {
		return r, fmt.Errorf("found %s instead of %d", phrase.Count(len(cells), "cell"), c.width)
	}
	partition, partitionErr := strconv.ParseUint(zeroFraction.ReplaceAllString(cells[c.partition], ""), 10, 31)
	offset, offsetErr := strconv.ParseUint(zeroFraction.ReplaceAllString(cells[c.offset], ""), 10, 63)
	if partitionErr != nil || offsetErr != nil {
		return r, fmt.Errorf("partition %.40q and offset %.40q must be plain whole numbers", cells[c.partition], cells[c.offset])
	}
	if c.group >= 0 {
		r.group = cells[c.group]
	}
	r.Topic = cells[c.topic]
	r.Partition = int32(partition)
	r.Offset = new(int64(offset))
	return r, nil
}
