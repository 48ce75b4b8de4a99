package main

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/url"
	"runtime/debug"
	"slices"
	"strings"
)

func (b build) productionSBOM() ([]byte, error) { return b.sbom(b.broker.info.Deps) }

func (b build) developmentSBOM() ([]byte, error) {
	return b.sbom(slices.Concat(b.broker.info.Deps, b.toolbox.info.Deps))
}

// sbom lists the modules that the linker recorded in binaries, in CycloneDX format.
func (b build) sbom(modules []*debug.Module) ([]byte, error) {
	components := []object{library("stdlib", strings.TrimPrefix(b.broker.info.GoVersion, "go"))}
	for _, dep := range modules {
		dep = cmp.Or(dep.Replace, dep)
		component := library(dep.Path, dep.Version)
		if !slices.ContainsFunc(components, func(c object) bool { return c["purl"] == component["purl"] }) {
			components = append(components, component)
		}
	}
	return json.MarshalIndent(object{
		"bomFormat": "CycloneDX", "specVersion": "1.6", "version": 1, "components": components,
		"metadata": object{"timestamp": b.time, "component": object{
			"type": "application", "name": "chancery", "version": b.version,
			"licenses": []object{{"license": object{"id": license}}},
			"hashes":   []object{{"alg": "SHA-256", "content": fmt.Sprintf("%x", sha256.Sum256(b.broker.data))}},
		}},
	}, "", "  ")
}

func library(module, version string) object {
	purl := "pkg:golang/" + module + "@" + url.QueryEscape(version)
	return object{"type": "library", "bom-ref": purl, "name": module, "version": version, "purl": purl}
}
