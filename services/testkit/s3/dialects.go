package s3

import (
	"net/http"
	"slices"
	"strings"
)

// Dialect models a store that refuses some requests that Amazon S3 takes. Script is for Proxy.Script.
type Dialect struct {
	Name   string
	Script func(op string, r *http.Request) Fault
}

// Dialects returns the known differences between S3-compatible stores.
func Dialects() []Dialect {
	refusing := func(name string, status int, code string, when func(op string, r *http.Request) bool) Dialect {
		return Dialect{name, func(op string, r *http.Request) Fault {
			if when(op, r) {
				return Fault{Status: status, Code: code}
			}
			return Fault{}
		}}
	}
	has := func(headers ...string) func(string, *http.Request) bool {
		return func(_ string, r *http.Request) bool {
			return slices.ContainsFunc(headers, func(name string) bool { return r.Header.Get(name) != "" })
		}
	}
	return []Dialect{
		refusing("no full-object checksums", 400, "InvalidArgument", has("X-Amz-Checksum-Type")),
		refusing("no checksums", 400, "InvalidArgument", has("X-Amz-Checksum-Crc32c", "X-Amz-Checksum-Crc32", "X-Amz-Checksum-Algorithm")),
		refusing("no conditional writes", 501, "NotImplemented", has("If-None-Match")),
		refusing("no multipart uploads", 501, "NotImplemented", func(op string, _ *http.Request) bool { return strings.Contains(op, "upload") }),
		refusing("no batch deletion", 501, "NotImplemented", func(_ string, r *http.Request) bool { return r.URL.Query().Has("delete") }),
		refusing("deletion needs Content-MD5", 400, "MissingContentMD5", func(op string, r *http.Request) bool {
			return op == "delete" && r.Header.Get("Content-Md5") == ""
		}),
		refusing("rewrites Accept-Encoding", 403, "SignatureDoesNotMatch", func(_ string, r *http.Request) bool {
			return strings.Contains(r.Header.Get("Authorization"), "accept-encoding")
		}),
	}
}
