package storecheck

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func parse(settings string) map[string]string {
	values := map[string]string{}
	for pair := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	return values
}

// expect runs a check, and returns the permissions that it misses.
func expect(t *testing.T, name, settings string, wantFailure bool, texts ...string) (missing []string) {
	t.Helper()
	config, err := stores.Parse(parse("region=us-east-1 prefix=p request.attempts=1 "+settings), "", "")
	must(t, err)
	findings, err := Run(t.Context(), Options{Name: name, Config: *config, Points: true})
	must(t, err)
	if slices.ContainsFunc(findings, func(f Finding) bool { return f.Result == Failed }) != wantFailure {
		t.Errorf("%s: got %v, want a failure: %t", name, findings, wantFailure)
	}
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(findings), text) {
			t.Errorf("%s: got %v, want %q", name, findings, text)
		}
	}
	for _, f := range findings {
		if f.Permission != "" && f.Result == Failed {
			missing = append(missing, f.Permission)
		}
	}
	slices.Sort(missing)
	return slices.Compact(missing)
}

func TestADirectoryIsLeftEmpty(t *testing.T) {
	dir := t.TempDir()
	expect(t, "dir", "dir.path="+dir, false, "copy a segment ok")
	if left, err := os.ReadDir(dir); len(left) > 0 || err != nil {
		t.Errorf("got %v and %v, want nothing", left, err)
	}
}

func TestRefusalsAreNamed(t *testing.T) {
	server := s3.Start(t, false)
	server.CreateBucket(t, "bucket")
	proxy := s3.NewProxy(t, server.Endpoint)
	settings := fmt.Sprintf("bucket=bucket endpoint=%s access.key=%s secret.key=%s", proxy.Endpoint, s3.AccessKey, s3.SecretKey)
	for _, client := range []string{"s3", "minio"} {
		for denied, want := range map[string]string{
			"":                 "",
			"put abort_upload": "s3:AbortMultipartUpload s3:PutObject",
			"get list_uploads": "s3:GetObject s3:ListBucketMultipartUploads",
			"list delete":      "s3:DeleteObject s3:ListBucket",
		} {
			proxy.Script(func(op string, _ *http.Request) s3.Fault {
				if slices.Contains(strings.Fields(denied), op) {
					return s3.Fault{Status: 403, Code: "AccessDenied"}
				}
				return s3.Fault{}
			})
			if got := expect(t, client, settings, want != ""); strings.Join(got, " ") != want {
				t.Errorf("%s without %q: got %q, want %q", client, denied, got, want)
			}
		}
		written := map[string]int{}
		proxy.Script(func(op string, r *http.Request) s3.Fault {
			written[op+r.URL.Path]++
			if op == "delete" || op == "put" && written[op+r.URL.Path] > 1 {
				return s3.Fault{Status: 409, Code: "ObjectLockedByBucketPolicy"}
			}
			return s3.Fault{}
		})
		expect(t, client, settings, false, "overwrite in p/owner/ warning", "until their lock ends", "may be left")
		expect(t, client, settings+" bucket=other", true, "create the bucket")
		expect(t, client, settings+" secret.key=wrong", true, "check secret.key")
	}
}

func TestOnlyRulesThatDestroyNeededObjectsFail(t *testing.T) {
	for _, c := range []struct {
		rule blob.Rule
		want Result
	}{
		{blob.Rule{Expires: true}, Failed},
		{blob.Rule{Prefix: "v1/c/0", Classes: []string{"STANDARD_IA", "GLACIER"}}, Failed},
		{blob.Rule{Classes: []string{"GLACIER_IR"}, ExpiresVersions: true}, OK},
		{blob.Rule{Classes: []string{"CLOUDTIER"}}, Warning},
		{blob.Rule{Prefix: "relay/", Expires: true}, OK},
		{blob.Rule{Prefix: "v1/another/", Expires: true}, OK},
		{blob.Rule{Prefix: "rec", Expires: true}, Warning},
	} {
		var check checker
		check.Config.Store.ClusterID = "c"
		check.judgeRule(c.rule)
		if got := check.findings[0]; got.Result != c.want {
			t.Errorf("%+v: got %v, want %s", c.rule, got, c.want)
		}
	}
}

func TestEveryTransitionOfARuleForSomeClusterIsSeen(t *testing.T) {
	const move = "<Transition><Days>30</Days><StorageClass>%s</StorageClass></Transition>"
	rules := fmt.Sprintf("<LifecycleConfiguration><Rule><ID>save</ID><Status>Enabled</Status><Filter><Prefix>p/v1/some-id/</Prefix></Filter>"+
		move+move+"</Rule></LifecycleConfiguration>", "GLACIER", "STANDARD_IA")
	server := s3.Start(t, false)
	server.CreateBucket(t, "bucket")
	proxy := s3.NewProxy(t, server.Endpoint)
	proxy.Script(func(_ string, r *http.Request) s3.Fault {
		if r.URL.Query().Has("lifecycle") {
			return s3.Fault{Status: http.StatusOK, Page: rules}
		}
		return s3.Fault{}
	})
	settings := fmt.Sprintf("bucket=bucket endpoint=%s access.key=%s secret.key=%s", proxy.Endpoint, s3.AccessKey, s3.SecretKey)
	for _, client := range []string{"s3", "minio"} {
		expect(t, client, settings, false, `lifecycle warning  rule "save" moves objects to GLACIER`, "cluster.id=ID", "STANDARD_IA bills reads")
	}
}

func TestExternalStore(t *testing.T) {
	var settings string
	for key, value := range s3.External(t) {
		settings += " " + key + "=" + value
	}
	if settings == "" {
		t.Skip("CHANCERY_TEST_STORE is not set")
	}
	for _, client := range []string{"s3", "minio"} {
		t.Run(client, func(t *testing.T) { expect(t, client, settings, false) })
	}
}

func TestIgnoredEncryptionFails(t *testing.T) {
	server := s3.NewSimulated(t, s3.Latency{})
	for _, client := range []string{"s3", "minio"} {
		expect(t, client, "bucket=bucket access.key=a secret.key=b sse=AES256 endpoint="+server.Endpoint, true, "encryption failed", "rsm.config.sse=AES256")
	}
}

// TestExternalStoreWithRules creates buckets in the server of 'make test-minio'.
func TestExternalStoreWithRules(t *testing.T) {
	given := os.Getenv("CHANCERY_TEST_STORE")
	if given == "" {
		t.Skip("CHANCERY_TEST_STORE is not set")
	}
	values := parse(given)
	ctx := t.Context()
	admin, err := minio.New(strings.TrimPrefix(values["endpoint"], "http://"), &minio.Options{
		Creds: credentials.NewStaticV4(values["access.key"], values["secret.key"], ""),
	})
	must(t, err)
	for _, client := range []string{"s3", "minio"} {
		bucket := fmt.Sprint("check-", rand.Uint32())
		settings := given + " bucket=" + bucket
		must(t, admin.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}))
		expect(t, client, settings, false, "versioning ok  off", "object lock ok  off", "no rule applies")

		must(t, admin.EnableVersioning(ctx, bucket))
		expect(t, client, settings, false, "versioning warning", "delete a version ok")
		must(t, admin.SetBucketLifecycle(ctx, bucket, &lifecycle.Configuration{Rules: []lifecycle.Rule{
			{ID: "tidy", Status: "Enabled", RuleFilter: lifecycle.Filter{Prefix: "p/recovery/"}, Expiration: lifecycle.Expiration{Days: 30}},
		}}))
		expect(t, client, settings, true, `"tidy" expires current objects`)
		expect(t, client, settings+" prefix=q delete.versions=true", false, "versioning ok")
		must(t, admin.RemoveBucket(ctx, bucket)) // It fails if a single version is left.

		must(t, admin.MakeBucket(ctx, bucket, minio.MakeBucketOptions{ObjectLocking: true}))
		must(t, admin.SetObjectLockConfig(ctx, bucket, new(minio.Governance), new(uint(2)), new(minio.Days)))
		expect(t, client, settings, false, "GOVERNANCE mode keeps each version for 2 days", "versions of these objects are left")
		expect(t, client, settings+" delete.versions=true", true, "delete a version failed")
	}
}

func TestAMissingDirectoryIsNotCreated(t *testing.T) {
	path := t.TempDir() + "/unmounted"
	expect(t, stores.Dir, "dir.path="+path, true, "does not exist")
	if _, err := os.Stat(path); err == nil {
		t.Errorf("the check has created %s", path)
	}
}
