package storecheck

import (
	"fmt"
	"log/slog"
	"net/http"
	"testing"

	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
)

func TestWhatDoesNotSuitCompactionIsFound(t *testing.T) {
	moves := func(prefix string) s3.Fault {
		return s3.Fault{Status: http.StatusOK, Page: "<LifecycleConfiguration><Rule><ID>save</ID><Status>Enabled</Status><Filter><Prefix>" + prefix +
			"</Prefix></Filter><Transition><Days>30</Days><StorageClass>GLACIER_IR</StorageClass></Transition></Rule></LifecycleConfiguration>"}
	}
	locks := s3.Fault{Status: http.StatusOK, Page: "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>" +
		"<DefaultRetention><Mode>GOVERNANCE</Mode><Days>7</Days></DefaultRetention></Rule></ObjectLockConfiguration>"}
	denied := s3.Fault{Status: http.StatusForbidden, Code: "AccessDenied"}
	server := s3.Start(t, false)
	server.CreateBucket(t, "bucket")
	proxy := s3.NewProxy(t, server.Endpoint)
	for name, c := range map[string]struct {
		class       string
		rules, lock s3.Fault
		want        Drawbacks
	}{
		"a rule and a lock":       {"STANDARD", moves("p/v1/"), locks, Drawbacks{"GLACIER_IR", 7}},
		"a rule for other things": {"STANDARD", moves("p/recovery/"), denied, Drawbacks{}},
		"no permissions":          {"standard_ia", denied, denied, Drawbacks{ColdClass: "STANDARD_IA"}},
	} {
		proxy.Script(func(_ string, r *http.Request) s3.Fault {
			if r.URL.Query().Has("lifecycle") {
				return c.rules
			}
			return c.lock
		})
		settings := fmt.Sprintf("region=us-east-1 prefix=p bucket=bucket endpoint=%s access.key=%s secret.key=%s storage.class=%s",
			proxy.Endpoint, s3.AccessKey, s3.SecretKey, c.class)
		config, err := stores.Parse(parse(settings), "", "c")
		must(t, err)
		for _, client := range []string{"s3", "minio"} {
			manager, err := stores.Open(t.Context(), client, config, segmentstore.Deps{Logger: slog.New(slog.DiscardHandler)})
			must(t, err)
			if got := ReadDrawbacks(t.Context(), manager, config); got != c.want || manager.Unavailable() != nil {
				t.Errorf("%s with %s: got %+v and %v, want %+v of a store that stays available", name, client, got, manager.Unavailable(), c.want)
			}
			must(t, manager.Close())
		}
	}
}
