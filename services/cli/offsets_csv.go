package cli

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka"
)

// parseOffsetsCSV reads what 'kafka-consumer-groups.sh --reset-offsets --export' prints: TOPIC,PARTITION,OFFSET for one group, whose
// name is then empty, and GROUP,TOPIC,PARTITION,OFFSET for several. A spreadsheet may have added titles, semicolons or empty cells.
func parseOffsetsCSV(path string, data []byte) ([]kafkaadmin.SavedOffsets, error) {
	const want = "expected TOPIC,PARTITION,OFFSET or GROUP,TOPIC,PARTITION,OFFSET"
	data = bytes.ReplaceAll(bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	r := csv.NewReader(bytes.NewReader(data))
	r.FieldsPerRecord = -1
	first, _, _ := strings.Cut(strings.TrimSpace(string(data[:min(len(data), 4096)])), "\n")
	for _, separator := range ";\t" {
		if strings.Count(first, string(separator)) > strings.Count(first, string(r.Comma)) {
			r.Comma = separator
		}
	}
	var groups []kafkaadmin.SavedOffsets
	index, width := map[string]int{}, 0
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		line, _ := r.FieldPos(0)
		for cells = mapped(cells, strings.TrimSpace); len(cells) > 0 && cells[len(cells)-1] == ""; {
			cells = cells[:len(cells)-1]
		}
		n := len(cells)
		if n == 0 || width == 0 && n >= 3 && slices.EqualFunc(cells[n-3:], []string{"topic", "partition", "offset"}, strings.EqualFold) {
			continue
		}
		if n < 3 || n > 4 || width != 0 && n != width {
			return nil, fmt.Errorf("%s:%d: found %s: %s, the same in each line", path, line, count(n, "cell"), want)
		}
		partition, partitionErr := strconv.ParseUint(cells[n-2], 10, 31)
		offset, offsetErr := strconv.ParseUint(cells[n-1], 10, 63)
		if partitionErr != nil || offsetErr != nil {
			return nil, fmt.Errorf("%s:%d: partition %.40q and offset %.40q must be plain whole numbers: %s", path, line, cells[n-2], cells[n-1], want)
		}
		if err := kafka.CheckTopicName(cells[n-3]); err != nil {
			return nil, fmt.Errorf("%s:%d: %w: %s", path, line, err, want)
		}
		group := strings.Join(cells[:n-3], "")
		if _, ok := index[group]; !ok {
			index[group], groups = len(groups), append(groups, kafkaadmin.SavedOffsets{Group: group})
		}
		g := &groups[index[group]]
		width, g.Offsets = n, append(g.Offsets, kafkaadmin.SavedOffset{
			TopicPartition: kafkaadmin.TopicPartition{Topic: cells[n-3], Partition: int32(partition)}, Offset: new(int64(offset)),
		})
	}
	if len(groups) == 0 {
		return nil, fmt.Errorf("%s has no offsets: %s", path, want)
	}
	return groups, nil
}
