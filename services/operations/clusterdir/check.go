package clusterdir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"

	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// CheckFile is `chancery configs check`.
type CheckFile func(service, path string, container bool) ([]configcheck.Verdict, error)

// check tries each process's file in a scratch folder, and warns of the operator's settings that are doubtful or have no effect.
func check(p *plan.Plan, checkFile CheckFile, warnings io.Writer) error {
	scratch, err := os.MkdirTemp("", "chancery-init-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	if err := stage(p, scratch); err != nil {
		return err
	}
	scratchPlace := regexp.MustCompile(regexp.QuoteMeta(scratch) + `/(\S+\.properties:\d+: )?`)
	best := map[string]configcheck.Verdict{}
	for _, file := range slices.Sorted(maps.Keys(p.Processes)) {
		verdicts, err := checkFile(p.Processes[file], filepath.Join(scratch, file), false)
		if err != nil {
			return fmt.Errorf("%s on %s would refuse its settings: %s", p.Processes[file], path.Dir(file), scratchPlace.ReplaceAllString(err.Error(), ""))
		}
		for _, v := range verdicts {
			if best[v.Key].Outcome != configcheck.Applied {
				best[v.Key] = v
			}
		}
	}
	if err := checkOwnCertificates(p, scratch, warnings); err != nil {
		return errors.New(scratchPlace.ReplaceAllString(err.Error(), ""))
	}
	for _, key := range p.OwnKeys {
		switch v := best[key]; {
		case v.Outcome != configcheck.Applied:
			fmt.Fprintf(warnings, "warning: %s has no effect. %s\n", key, cmp.Or(v.Reason, "The service that reads it does not run there."))
		case v.Reason != "":
			fmt.Fprintf(warnings, "warning: %s: %s\n", key, v.Reason)
		}
	}
	return nil
}

// stage writes the files with paths that lead into the scratch folder.
func stage(p *plan.Plan, scratch string) error {
	for file, data := range p.Generated {
		name := filepath.Join(scratch, file)
		if p.Processes[file] != "" {
			data = plan.Relocate(data, filepath.Dir(name))
		}
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(name, data, 0o600); err != nil {
			return err
		}
	}
	return nil
}
