// Package tieringadmin asks tiering instances, through their admin ports, for their status and for checks of the object store,
// and prints what they answer.
//
// It owns the tables that a person sees. It must never compare anything itself: only the owner of a partition's remote segments
// can tell what belongs to it.
package tieringadmin

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/operations/adminclient"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// Instances are the admin ports of tiering instances, as host:port, and whether their answers are printed as JSON.
type Instances struct {
	Addresses []string
	JSON      bool
	// Keystore and Truststore are PEM files, for admin ports that want a client certificate.
	Keystore, Truststore string
	// Progress, unless nil, is told how far a long check is.
	Progress io.Writer
}

// askAll calls each with the answers of the instances that give one, in their order. Only requests that change nothing run side by side.
func askAll[T any](ctx context.Context, of Instances, method, path string, q url.Values, each func(address string, answer T)) error {
	c := adminclient.Client{Of: "a tiering instance with remote.log.storage.system.enable=true", Keystore: of.Keystore, Truststore: of.Truststore}
	atOnce := 1
	if method == http.MethodGet {
		atOnce = len(of.Addresses)
	}
	answers := make([]T, len(of.Addresses))
	errs := make([]error, len(of.Addresses))
	workers.Each(len(of.Addresses), atOnce, func(i int) { errs[i] = c.Ask(ctx, method, of.Addresses[i], path, q, &answers[i]) })
	for i, address := range of.Addresses {
		if errs[i] == nil {
			each(address, answers[i])
		}
	}
	return errors.Join(errs...)
}

// show prints answers as JSON or as text. The text's write errors come up when it is flushed.
func show[T any](out io.Writer, of Instances, answers []T, text func(*bufio.Writer, []T)) error {
	if of.JSON {
		return json.NewEncoder(out).Encode(append([]T{}, answers...))
	}
	w := bufio.NewWriter(out)
	text(w, answers)
	return w.Flush()
}

// Status prints how the remote tier of each partition is.
func Status(ctx context.Context, out io.Writer, of Instances) error {
	var all []tieringclient.PartitionStatus
	err := askAll(ctx, of, http.MethodGet, tieringclient.StatusPath, nil, func(_ string, some []tieringclient.PartitionStatus) {
		all = append(all, some...)
	})
	return showStatus(out, of, all, err)
}

// Answer fails unless each address is that of a tiering instance.
func (of Instances) Answer(ctx context.Context) error { return Status(ctx, io.Discard, of) }

// showStatus prints partitions, which unanswered may say are incomplete, and returns that error.
func showStatus(out io.Writer, of Instances, all []tieringclient.PartitionStatus, unanswered error) error {
	if unanswered != nil && len(all) == 0 && !of.JSON {
		return unanswered
	}
	slices.SortStableFunc(all, func(a, b tieringclient.PartitionStatus) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return errors.Join(unanswered, show(out, of, all, printStatus))
}

func printStatus(out *bufio.Writer, all []tieringclient.PartitionStatus) {
	slices.SortStableFunc(all, func(a, b tieringclient.PartitionStatus) int { return cmp.Compare(topicOf(a), topicOf(b)) })
	rows := [][]any{{"TOPIC", "PARTITION", "REMOTE SEGMENTS", "REMOTE BYTES", "COPY LAG SEGMENTS", "COPY LAG BYTES",
		"BEING DELETED", "REASON"}}
	for _, p := range all {
		rows = append(rows, statusRow(p))
	}
	_ = output.WriteColumns(out, rows)
	// Many partitions have the same failure of the store, or the same reason for not owning it. Each is printed once, and an empty one
	// never.
	printed := map[string]bool{"": true}
	for _, p := range all {
		if !printed[p.StoreFailure] {
			printed[p.StoreFailure] = true
			fmt.Fprintf(out, "the object store is unavailable: %s\n", p.StoreFailure)
		}
		if !printed[p.NotOwner] {
			printed[p.NotOwner] = true
			fmt.Fprintln(out, notOwner(p.NotOwner))
		}
		for _, u := range p.Unreadable {
			fmt.Fprintf(out, "%s-%d offsets %d-%d cannot be read (%s): %s\n", topicOf(p), p.Partition, u.StartOffset, u.EndOffset, u.Reason, u.Failure)
		}
		if p.ExpiredSegments > 0 {
			fmt.Fprintln(out, expiring(p))
		}
		if p.LeftBehind.End > 0 {
			fmt.Fprintf(out, "%s-%d has left the remote offsets %s behind in an unclean election\n", topicOf(p), p.Partition, p.LeftBehind)
		}
		if p.LostOffsets > 0 {
			fmt.Fprintf(out, "%s-%d has lost %d offsets, which consumers skip\n", topicOf(p), p.Partition, p.LostOffsets)
		}
		if p.Compaction.KeptVersions != "" {
			fmt.Fprintf(out, "%s-%d: erased values remain in the bucket as former versions: %s\n", topicOf(p), p.Partition, p.Compaction.KeptVersions)
		}
		if p.DeleteFailure != "" && !strings.HasPrefix(p.Failure, p.DeleteFailure) {
			fmt.Fprintf(out, "%s-%d cannot delete remote segments: %s\n", topicOf(p), p.Partition, p.DeleteFailure)
		}
		if p.Failure != "" && p.Failures == 0 {
			fmt.Fprintf(out, "%s-%d: %s\n", topicOf(p), p.Partition, p.Failure)
		} else if p.Failure != "" {
			fmt.Fprintf(out, "%s-%d failed %d times in a row, last with: %s\n", topicOf(p), p.Partition, p.Failures, p.Failure)
		}
	}
	printChecks(out, all)
	printCompaction(out, all)
	printErasure(out, all)
}

func statusRow(p tieringclient.PartitionStatus) []any {
	if p.RemoteBytes < 0 {
		return []any{topicOf(p), p.Partition, "?", "?", "?", "?", "?", p.Reason}
	}
	reason := p.Reason
	switch {
	case p.Deleted && p.KeptBytes > 0:
		reason = "the topic is deleted, and the store still has " + phrase.Size(p.RemoteBytes+p.KeptBytes)
	case p.Deleted:
		reason = "the topic is deleted"
	}
	return []any{topicOf(p), p.Partition, p.RemoteSegments, output.ByteCount(p.RemoteBytes), p.CopyLagSegments,
		output.ByteCount(p.CopyLagBytes), p.DeleteLagSegments - p.FailedCopies, reason}
}

func topicOf(p tieringclient.PartitionStatus) string { return cmp.Or(p.ShownTopic, p.Topic) }

func expiring(p tieringclient.PartitionStatus) string {
	return fmt.Sprintf("%s-%d has %d of %d remote segments (%d bytes) past its retention, which a take-over deletes once the restore is confirmed",
		topicOf(p), p.Partition, p.ExpiredSegments, p.RemoteSegments, p.ExpiredBytes)
}

func notOwner(reason string) string {
	return "this cluster does not own the object store: " + reason + "; if it is to replace the owner, run 'chancery tiering take-over'"
}

// ErrDifferences means that store and metadata were compared, and that differences are left.
var ErrDifferences = errors.New("differences are left")

func checkQuery(o tieringclient.CheckOptions) (method string, q url.Values) {
	q = url.Values{"older-than": {o.OlderThan.String()}, "former-prefix": o.FormerPrefixes, "verify": {strconv.FormatBool(o.Verify)}}
	q["topic"] = o.Topics
	q.Set("id", o.ID)
	if !o.Changes() {
		return http.MethodGet, q
	}
	q.Set("repair", strconv.FormatBool(o.Repair))
	q.Set("forget-missing", strconv.FormatBool(o.ForgetMissing))
	q.Set("forget-damaged", strconv.FormatBool(o.ForgetDamaged))
	q.Set("forget-orphans", strconv.FormatBool(o.ForgetOrphans))
	if o.AcceptOlder {
		q.Set("accept-older", "true")
	}
	return http.MethodPost, q
}

// Check prints how the store and the metadata differ. Its error is ErrDifferences when something is left to be repaired, and
// another one when not everything could be compared.
func Check(ctx context.Context, out io.Writer, of Instances, o tieringclient.CheckOptions) error {
	o.ID = rand.Text()
	method, q := checkQuery(o)
	stop := showProgress(ctx, of, o)
	var reports []tieringclient.CheckReport
	unanswered := askAll(ctx, of, method, tieringclient.CheckPath, q, func(address string, r tieringclient.CheckReport) {
		r.Instance = address
		reports = append(reports, r)
	})
	stop()
	left, err := summary(reports)
	if unanswered == nil && err == nil {
		err = unknownTopics(o.Topics, reports)
	}
	if err := errors.Join(unanswered, err, show(out, of, reports, printReports)); err != nil {
		return err
	}
	if left > 0 {
		return fmt.Errorf("%w to be repaired: %d", ErrDifferences, left)
	}
	return nil
}

func unknownTopics(topics []string, reports []tieringclient.CheckReport) error {
	for _, topic := range topics {
		if !slices.ContainsFunc(reports, func(r tieringclient.CheckReport) bool { return slices.Contains(r.Topics, topic) }) {
			return fmt.Errorf("no topic %q has remote segments; 'chancery tiering status' lists those that do", topic)
		}
	}
	return nil
}

// summary counts the differences that are left, and says what was not compared. The metadata is divided into shards, each of which one
// instance owns, so a check is complete only if the reports cover all shards. A foreign object is not tiering's, and does not count. A
// store that the cluster does not own counts as one difference.
func summary(reports []tieringclient.CheckReport) (left int, err error) {
	failures := 0
	shards := 0
	all := 0
	for _, r := range reports {
		failures += len(r.Errors)
		shards += r.Shards
		all = max(all, r.ShardsInAll)
		if r.NotOwner != "" {
			left++
		}
		for _, d := range r.Differences {
			if !d.Repaired && d.Kind != "foreign" {
				left++
			}
		}
		for _, d := range r.OfPoints {
			if !d.GivenUp {
				left++
			}
		}
	}
	switch {
	case failures > 0:
		return left, fmt.Errorf("%d checks or repairs failed", failures)
	case len(reports) > 0 && shards < all:
		return left, fmt.Errorf("%d of %d shards of the metadata were compared: name the admin ports of all tiering instances with --admin, and try again when none is starting", shards, all)
	}
	return left, nil
}

func printReports(out *bufio.Writer, reports []tieringclient.CheckReport) {
	rows := [][]any{{"KIND", "STATE", "PARTITION", "SEGMENT", "BYTES", "OBJECT", "DETAIL"}}
	add := func(d tieringclient.Difference, state string) {
		rows = append(rows, []any{d.Kind, state, partitionOf(&d), cmp.Or(d.Segment, "-"), output.ByteCount(d.Bytes), d.Key, d.Detail})
	}
	for _, r := range reports {
		for _, d := range r.Differences {
			state := "left"
			if d.Repaired {
				state = "repaired"
			}
			add(d, state)
		}
		for _, d := range r.OfPoints {
			state := "points-only"
			if d.GivenUp {
				state = "given-up"
			}
			add(d, state)
		}
	}
	if len(rows) > 1 {
		_ = output.WriteColumns(out, rows)
	}
	for _, r := range reports {
		for _, e := range r.Errors {
			fmt.Fprintf(out, "%s: error: %s\n", r.Instance, e)
		}
		fmt.Fprintf(out, "%s: %d of %d shards, %d segments, %d objects, %d differences, %d stale uploads\n",
			r.Instance, r.Shards, r.ShardsInAll, r.Segments, r.Objects, len(r.Differences), r.StaleUploads)
		if r.NotOwner != "" {
			fmt.Fprintf(out, "%s: %s\n", r.Instance, notOwner(r.NotOwner))
		}
		if r.RelayObjects > 0 {
			fmt.Fprintf(out, "%s: the cluster has %d relay objects, of which %d are overdue for deletion\n", r.Instance, r.RelayObjects, r.RelayOverdue)
		}
	}
}

// partitionOf names the partition of a difference as well as it is known: the topic of an orphan may be gone.
func partitionOf(d *tieringclient.Difference) string {
	topic := cmp.Or(d.ShownTopic, d.Topic, d.TopicID)
	if topic == "" {
		return "-"
	}
	return fmt.Sprintf("%s-%d", topic, d.Partition)
}
