package stores

import (
	"slices"
	"strings"
)

// ofBuckets are the settings that a directory has no use for.
var ofBuckets = []string{
	"bucket", "endpoint", "region", "path.style", "access.key", "secret.key", "session.token", "credentials.file", "credentials.profile",
	"tls.ca.file", "storage.class", "sse", "sse.kms.key.id", "delete.versions", "price.put.dollars", "price.get.dollars",
}

// WhyPointless says why the other settings leave one of the store's without effect; empty if they do not.
func WhyPointless(values map[string]string, prefix, setting string) string {
	isDir := strings.TrimSpace(values[ClassNameConfig]) == Dir
	switch {
	case isDir && slices.Contains(ofBuckets, setting):
		return "The store is a local directory, so nothing goes to the bucket. That needs " + ClassNameConfig +
			"=s3; read docs/reference/object-stores.md before you change a store that has data."
	case !isDir && setting == "dir.path":
		return "It needs " + ClassNameConfig + "=dir."
	case setting == "cache.disk.bytes" && values[prefix+"cache.disk.path"] == "":
		return "It needs " + prefix + "cache.disk.path."
	}
	return ""
}
