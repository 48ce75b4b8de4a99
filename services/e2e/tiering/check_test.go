package tiering_test

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestTheClusterWatchesItsBucket spoils objects of an S3 store before and after local retention, and gives no command but to look.
func TestTheClusterWatchesItsBucket(t *testing.T) {
	slots.Parallel(t)
	server := s3.Start(t, false)
	server.CreateBucket(t, "segments")
	properties := map[string]string{
		"remote.log.storage.manager.class.name": "s3", "rsm.config.bucket": "segments", "rsm.config.endpoint": server.Endpoint,
		"rsm.config.region": s3.Region, "rsm.config.access.key": s3.AccessKey, "rsm.config.secret.key": s3.SecretKey,
		"remote.log.check.interval.ms": "1000", "remote.log.check.sample.bytes.per.second": "100000000",
	}
	maps.Copy(properties, tiered.Properties())
	a := testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	b := []string{a.Bootstrap}
	const topic, records = "archive", 3500
	tiered.CreateTopic(t, b, topic, 1, 1, map[string]*string{"local.retention.ms": new("3600000")})
	tiered.Fill(t, b, topic, 0, 0, records)
	tiered.AwaitOffset(t, b, topic, 0, tiered.LatestTiered, 2500)
	spoil := func() []string {
		objects := slices.Sorted(slices.Values(tiered.RemoteObjects(t, server.Root)))
		testkit.Must(t, os.Remove(objects[0]))
		testkit.Must(t, os.Truncate(objects[1], 1000))
		return objects
	}
	awaitOutput := func(pattern string, args ...string) {
		t.Helper()
		wait.Within(wait.Context(t), t, fmt.Sprint(args, " to say ", pattern), func() (bool, error) {
			out, _ := exec.CommandContext(t.Context(), testkit.Binary(t), args...).CombinedOutput() // A finding gives an exit code.
			if !regexp.MustCompile(pattern).Match(out) {
				return false, fmt.Errorf("it says %s", out)
			}
			t.Logf("%s", out)
			return true, nil
		})
	}

	spoil()
	testkit.Run(t, "configs", "set", "topic", topic, "local.retention.ms=1000", "-b", a.Bootstrap)
	tiered.AwaitOffset(t, b, topic, 0, tiered.EarliestLocal, records)
	tiered.ReadFrom(t, b, topic, 0, 0, records)
	awaitOutput(`(?s)\[remote-repaired\].*archive:0: 2 objects.*1 of 1 partitions checked since \S+ 0 with faults`, "diagnose", "-b", a.Bootstrap)
	awaitOutput(`4 segments, 4 objects, 0 differences`, "tiering", "fsck", "--admin", a.Admin)

	altered := spoil()[2]
	data, err := os.ReadFile(altered)
	testkit.Must(t, err)
	data[5000] ^= 1
	testkit.Must(t, os.WriteFile(altered, data, 0o644))
	awaitOutput(`archive-0 offsets 0-\d+ until .* is missing.*\n.* 2 segments are damaged`, "tiering", "status", "--admin", a.Admin)
	awaitOutput(`CRITICAL .*\[remote-lost\]\n.*lifecycle rule.*\n.*archive:0: offsets 0-`, "diagnose", "-b", a.Bootstrap)
	if want := `chancery_tiering_faulty_segments\{.*fault="damaged".*\} 2`; !regexp.MustCompile(want).MatchString(testkit.Metrics(t, a.Admin)) {
		t.Errorf("the metrics lack %s", want)
	}
}
