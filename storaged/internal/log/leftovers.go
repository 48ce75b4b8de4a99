package log

import (
	"errors"
	"os"
	"strings"
)

// cleanUp removes crash leftovers and completes an interrupted cleaner swap: once new segments have the suffix .swap, they
// replace their sources.
func (d *directory) cleanUp(entries []os.DirEntry) (err error) {
	var swaps []string
	leastCleaned := int64(1<<63 - 1)
	for _, e := range entries {
		name := e.Name()
		base, _, _ := parseSegmentName(name)
		switch {
		case strings.HasSuffix(name, swapSuffix):
			swaps = append(swaps, name)
		case strings.HasSuffix(name, cleanedSuffix):
			leastCleaned = min(leastCleaned, base)
			d.logger.Info("removing the output of an interrupted compaction or repair", "file", name)
			err = errors.Join(err, removeIfExists(d.fs, d.file(name)))
		case strings.HasSuffix(name, unflushedSuffix):
			// Recovery needs it.
		case strings.HasSuffix(name, deletedSuffix), strings.HasSuffix(name, temporarySuffix):
			err = errors.Join(err, removeIfExists(d.fs, d.file(name)))
		}
	}
	if err != nil || len(swaps) == 0 {
		return err
	}
	d.logger.Info("finishing an interrupted replacement of segments", "files", len(swaps))
	return d.finishSwap(swaps, leastCleaned, entries)
}

// finishSwap replaces source segments with their .swap segments. Those at or above leastCleaned belong to an incomplete set.
func (d *directory) finishSwap(swaps []string, leastCleaned int64, entries []os.DirEntry) error {
	first := int64(1<<63 - 1)
	end := int64(-1)
	valid := swaps[:0]
	newBases := map[int64]bool{}
	for _, name := range swaps {
		base, _, ok := parseSegmentName(name)
		if !ok || base >= leastCleaned {
			if err := removeIfExists(d.fs, d.file(name)); err != nil {
				return err
			}
			continue
		}
		valid = append(valid, name)
		if strings.HasSuffix(name, logSuffix+swapSuffix) {
			next, err := endOfFile(d.fs, d.file(name), base)
			if err != nil {
				return err
			}
			// An empty segment also replaces the one with its name.
			first = min(first, base)
			end = max(end, next, base+1)
			newBases[base] = true
		}
	}
	for _, e := range entries {
		base, suffix, ok := parseSegmentName(e.Name())
		// The producers before a segment stay the same. At the local start of a tiered log, no records could rebuild them.
		stays := strings.HasSuffix(suffix, swapSuffix) || suffix == snapshotSuffix && newBases[base]
		if ok && !stays && base >= first && base < end {
			if err := removeIfExists(d.fs, d.file(e.Name())); err != nil {
				return err
			}
		}
	}
	for _, name := range valid {
		path := d.file(name)
		if err := d.fs.Rename(path, strings.TrimSuffix(path, swapSuffix)); err != nil {
			return err
		}
	}
	return nil
}
