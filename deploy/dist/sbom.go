package main

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
)

// sbom lists the modules that the linker recorded in the binary, in CycloneDX format.
func (b build) sbom() ([]byte, error) {
	components := []object{library("stdlib", strings.TrimPrefix(b.info.GoVersion, "go"))}
	for _, dep := range b.info.Deps {
		dep = cmp.Or(dep.Replace, dep)
		components = append(components, library(dep.Path, dep.Version))
	}
	return json.MarshalIndent(object{
		"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1, "components": components,
		"metadata": object{"timestamp": b.time, "component": object{
			"type": "application", "name": "chancery", "version": b.version,
			"licenses": []object{{"license": object{"id": license}}},
			"hashes":   []object{{"alg": "SHA-256", "content": fmt.Sprintf("%x", sha256.Sum256(b.binary))}},
		}},
	}, "", "  ")
}

func library(module, version string) object {
	purl := "pkg:golang/" + module + "@" + url.QueryEscape(version)
	return object{"type": "library", "bom-ref": purl, "name": module, "version": version, "purl": purl}
}
