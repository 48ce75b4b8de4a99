// Package apply has the commands that make a cluster match YAML files, and write such files.
package apply

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/nodes"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const applyHelp = `It shows a plan, which the cluster has checked. Nothing is removed without --prune, and then only settings of declared
resources, and resources that match the section "manages". 'chancery export' writes a file to start from.

  manages:
    topics: ["shop.*"]
  topics:
    shop.orders:
      partitions: 12
      configs: {retention.ms: 7d}
  schemas:
    shop.orders-value: {file: order.avsc, compatibility: FULL}
  users:
    shop: {password: {env: SHOP_PASSWORD}}
  acls:
    - {principal: shop, role: producer, topic: shop., pattern: prefixed}
  quotas:
    - {user: shop, producer_byte_rate: 10MiB}

The other sections are tenants, cluster, nodes, groups, client-metrics, policies and links. Files may also hold Strimzi's
KafkaTopic and KafkaUser, and the Secrets with their passwords.`

type applyFlags struct {
	manifest.Options
	paths []string
	check bool
}

// Apply defines 'chancery apply'.
func Apply(f *pflag.FlagSet) session.Command {
	var a applyFlags
	f.StringArrayVarP(&a.paths, "file", "f", nil, "a file, a directory of .yaml and .yml files, or - for standard input; repeatable `PATH`")
	f.BoolVar(&a.Prune, "prune", false, "also remove what the files manage and do not declare")
	f.BoolVar(&a.UpdateSecrets, "update-secrets", false,
		"set all passwords and secret configs again; a cluster cannot tell whether they differ")
	f.BoolVar(&a.check, "check", false, "exit with 3 if the cluster differs from the files")
	return session.Command{
		Use: "apply -f PATH", Long: applyHelp,
		Short:    "Make topics, schemas, configs, ACLs, quotas, users, tenants, policies and links match YAML files, after a preview",
		Examples: []string{"apply -f kafka/", "apply -f kafka/ --prune --execute", "apply -f kafka/ --check"},
		Required: []string{"file"}, Unbounded: true, AsksItself: true, Previews: true,
		Exclusive: []string{"check", "execute", "update-secrets"}, Run: a.run,
	}
}

func (a *applyFlags) run(ctx context.Context, s *session.Session, _ []string) error {
	files, err := readManifests(ctx, s, a.paths)
	if err != nil {
		return err
	}
	m, err := manifest.Parse(files)
	if err != nil {
		return err
	}
	for _, sentence := range m.LeftOut {
		s.Say("warning: %s", sentence)
	}
	var readSecret manifest.ReadSecret
	if s.Execute {
		readSecret = secretReader(s)
	}
	target, err := manifestTarget(ctx, s)
	if err != nil {
		return err
	}
	changes, spared, err := target.Plan(ctx, m, a.Options)
	if err == nil {
		err = a.handleObjections(s, target.Guard(ctx, m, changes), spared)
	}
	if err == nil {
		err = target.Check(ctx, changes, readSecret, s.Warn)
	}
	if err == nil && !a.check {
		err = s.HandlePrecheck(target.Precheck(ctx, changes))
		if !s.Execute { // Someone who may only read can still see the plan.
			err = s.FailDryRunOrWarn(err)
		}
	}
	if err != nil {
		return errors.Join(err, errors.New("nothing was changed"))
	}
	cost := s.ShowCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) {
		cost, err := target.Cost(ctx, changes)
		return cost, session.OnlyForCost(err)
	})
	if s.Execute {
		if err := s.Confirm(ctx); err != nil {
			return err
		}
		if err := s.ConfirmLoss(ctx, cost); err != nil {
			return err
		}
	}
	planned := withStatus(changes, manifest.Planned)
	if s.Execute && planned > 0 {
		bar := s.Progress()
		err = target.Apply(ctx, changes, readSecret, func(done int) {
			bar.Update(time.Now(), int64(planned-done), fmt.Sprintf("%d of %s made", done, phrase.Count(planned, "change")))
		})
		bar.Clear()
		if err == nil {
			err = target.Await(ctx, m, a.Prune)
		}
		for _, remains := range target.Remains(ctx, changes) {
			s.Say("%s", remains)
		}
	}
	return errors.Join(err, a.report(s, changes, planned, m.LeftOut))
}

func manifestTarget(ctx context.Context, s *session.Session) (manifest.Target, error) {
	registry, err := s.Registry(ctx, "")
	setReplicas := func(ctx context.Context, wanted map[string]int, checkOnly bool) error {
		return nodes.SetReplicas(ctx, s, wanted, checkOnly)
	}
	return manifest.Target{Admin: s.Admin, Registry: registry, ReadFile: secretReader(s), SetReplicas: setReplicas, Timeout: s.Timeout}, err
}

// handleObjections shows what stands against a plan. With --check nothing is changed, and the exit code says only whether something differs.
func (a *applyFlags) handleObjections(s *session.Session, v manifest.Objections, spared []string) error {
	s.NoteReadings(v.Readings...)
	for _, warning := range v.Warnings {
		s.Warn(warning)
	}
	if a.Prune {
		for _, reason := range spared {
			s.Say("Not pruned, because %s", tenantname.Message(reason))
		}
	}
	if a.check {
		s.Warn(v.Refusal)
		return nil
	}
	return v.Refusal
}

func withStatus(changes []manifest.Change, status manifest.Status) int {
	return len(lists.Filter(changes, func(c manifest.Change) bool { return c.Status == status }))
}

func (a *applyFlags) report(s *session.Session, changes []manifest.Change, planned int, leftOut []string) error {
	var rows []output.Row
	for _, c := range changes {
		settings := output.Map(c.Settings, func(setting manifest.Setting) string { return describeSetting(c, setting) })
		if c.Kind == manifest.Topic && c.Action == manifest.Delete {
			settings = []string{"with all its records"}
		}
		rows = append(rows, output.Row{c.Action, c.Kind, tenantname.Text(c.ShownName), c.Status, strings.Join(settings, ", "), c.Source})
	}
	if s.Format == output.FormatName {
		rows = output.Map(changes, func(c manifest.Change) output.Row {
			return output.Row{strings.TrimSpace(string(c.Kind) + " " + c.Name)}
		})
	}
	result := struct {
		Executed bool              `json:"executed"`
		Changes  []manifest.Change `json:"changes"`
		LeftOut  []string          `json:"left_out,omitempty"`
	}{s.Execute, changes, leftOut}
	if err := s.Print(result, output.Table{Header: "ACTION KIND NAME STATUS SETTINGS | SOURCE", Rows: rows}); err != nil {
		return err
	}
	if kept := withStatus(changes, manifest.Kept); kept > 0 {
		s.Say("Without --prune, the plan leaves out %s.", phrase.Count(kept, "removal"))
	}
	var except string
	if len(leftOut) > 0 {
		except = ", leaving out " + phrase.Count(len(leftOut), "part") + " that the warnings name"
	}
	switch done := withStatus(changes, manifest.Done); {
	case len(changes) == 0:
		s.Note("The cluster matches the files%s.", except)
	case a.check:
		return fmt.Errorf("%w %s between the files and the cluster", session.ErrFound, phrase.Count(len(changes), "difference"))
	case s.Execute && done < planned:
		s.Say("Made %d of %s. Running the command again goes on from there.", done, phrase.Count(planned, "change"))
	case s.Execute:
		s.Note("Made %s%s.", phrase.Count(done, "change"), except)
	case planned > 0:
		s.PreviewNote(false)
	}
	return nil
}

func describeSetting(c manifest.Change, s manifest.Setting) string {
	switch {
	case c.Kind == manifest.User:
		return s.Key
	case s.To == nil:
		return s.Key + " (was " + *s.From + ")"
	case s.From == nil:
		return s.Key + "=" + *s.To
	case s.Key == "partitions":
		return s.Key + "=" + *s.To + " (was " + *s.From + "; keys move to other partitions)"
	}
	return s.Key + "=" + *s.To + " (was " + *s.From + ")"
}

// readManifests reads files, and those in and below directories. Hidden entries are skipped, since they hold git's and editors' copies.
func readManifests(ctx context.Context, s *session.Session, paths []string) (files []manifest.File, err error) {
	var skipped []manifest.File
	left := int64(manifest.MaxBytes)
	read := func(path string) error {
		data, err := s.ReadUpTo(ctx, path, left+1)
		left -= int64(len(data))
		if err != nil {
			return err
		} else if left < 0 {
			return fmt.Errorf("with %s, the files are larger than %s; split them, and apply each part by itself", path, phrase.SizeCell(int64(manifest.MaxBytes)))
		}
		for i, line := range bytes.SplitAfter(data, []byte("\n")) {
			if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
				return fmt.Errorf("%s:%d: this is not UTF-8 text; save the file as UTF-8", path, i+1)
			}
		}
		// Files that were joined with cat keep their byte order marks.
		files = append(files, manifest.File{Name: path, Data: bytes.ReplaceAll(data, []byte("\n\ufeff"), []byte("\n"))})
		return nil
	}
	for _, root := range paths {
		if info, statErr := os.Stat(root); statErr != nil || !info.IsDir() {
			err = errors.Join(err, read(root))
			continue
		}
		before := len(files)
		err = errors.Join(err, fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
			hidden := name != "." && strings.HasPrefix(filepath.Base(name), ".")
			switch {
			case err != nil:
				return fmt.Errorf("%s: %w", root, err)
			case hidden && entry.IsDir():
				return fs.SkipDir
			case hidden:
				return nil
			case entry.IsDir() || !slices.Contains([]string{".yaml", ".yml"}, strings.ToLower(filepath.Ext(name))):
				if why := mayHideFiles(filepath.Join(root, name), entry, paths); why != "" {
					skipped = append(skipped, manifest.File{Name: filepath.Join(root, name), Skipped: why})
				}
				return nil
			}
			return read(filepath.Join(root, name))
		}))
		if err == nil && len(files) == before {
			err = fmt.Errorf("%s has no .yaml or .yml file", root)
		}
	}
	// A failed export leaves an empty file, which would match every cluster.
	if err == nil && !slices.ContainsFunc(files, hasContent) {
		err = fmt.Errorf("there is nothing to apply in %s: every file is empty, or has only comments", strings.Join(paths, ", "))
	}
	return append(files, skipped...), err
}

// hasContent reports whether a file has more than comments and the marks between YAML's documents.
func hasContent(f manifest.File) bool {
	for line := range bytes.Lines(f.Data) {
		text, _, _ := bytes.Cut(line, []byte("#"))
		if !slices.Contains([]string{"", "---", "..."}, string(bytes.TrimSpace(text))) {
			return true
		}
	}
	return false
}

// mayHideFiles says why an entry of a directory looks as if files are missing behind it. Roots are the paths that are read.
func mayHideFiles(path string, entry fs.DirEntry, roots []string) string {
	if entry.IsDir() {
		if entries, err := os.ReadDir(path); err == nil && len(entries) == 0 {
			return "the directory is empty, like a submodule that is not checked out; fill it, or remove it"
		}
		return ""
	}
	if filepath.Ext(path) == ".json" && !slices.Contains(roots, path) { // Most are schemas.
		if data, _ := config.ReadFileUpTo(path, manifest.MaxBytes); bytes.Contains(data, []byte(`"kafka.strimzi.io/`)) {
			return "JSON in a directory is not read, and this holds Strimzi's resources; name it with another -f, or remove it"
		}
	}
	if entry.Type()&fs.ModeSymlink == 0 {
		return ""
	}
	target, err := os.Stat(path)
	if err != nil {
		return "the symbolic link leads nowhere; repair it, or remove it"
	}
	isRead := slices.ContainsFunc(roots, func(root string) bool {
		info, err := os.Stat(root)
		return err == nil && os.SameFile(info, target)
	})
	if target.IsDir() && !isRead {
		return "a symbolic link to a directory is not followed; name it with another -f, or remove it"
	}
	return ""
}

const maxSecretBytes = 1 << 20

func secretReader(s *session.Session) manifest.ReadSecret {
	return func(secret manifest.Secret) (string, error) { return readSecret(s, secret) }
}

func readSecret(s *session.Session, secret manifest.Secret) (string, error) {
	if secret.Env != "" {
		if value := s.Getenv(secret.Env); value != "" {
			return value, nil
		}
		return "", fmt.Errorf("the environment variable %s is empty or not set", secret.Env)
	}
	path := secret.File
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(secret.At.File), path)
	}
	data, err := s.ReadFile(s.Cmd.Context(), path, maxSecretBytes)
	value := strings.TrimRight(string(data), "\r\n")
	if err == nil && value == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	return value, err
}

// Export defines 'chancery export'.
func Export(f *pflag.FlagSet) session.Command {
	sections := output.Map(manifest.Kinds(), manifest.Kind.Section)
	only := f.StringSlice("only", nil, "only `SECTION,...`: "+flags.OneOf(sections))
	return session.Command{
		Use:   "export [PATTERN...]",
		Short: "Write topics, schemas, configs, ACLs, quotas, users, tenants, policies and links as a file for 'chancery apply'",
		Long: "In a pattern, * and ? are wildcards. ACLs are matched by their principal, and quotas by a text such as user=alice.\n" +
			"Passwords and secret configs are left out, as are internal topics and what tenants have made. A tenant's own export\n" +
			"leaves out what only the operator can change.",
		Examples: []string{"export > cluster.yaml", "export 'shop.*' --only topics > shop.yaml"}, Formats: []string{output.FormatYAML}, Unbounded: true,
		Run: func(ctx context.Context, s *session.Session, patterns []string) error {
			kinds := manifest.Kinds()
			if i := slices.IndexFunc(*only, func(name string) bool { return !slices.Contains(sections, name) }); i >= 0 {
				return session.Usagef("--only %s: expected %s", (*only)[i], flags.OneOf(sections))
			} else if len(*only) > 0 {
				kinds = slices.DeleteFunc(kinds, func(k manifest.Kind) bool { return !slices.Contains(*only, k.Section()) })
			}
			if len(patterns) == 0 {
				patterns = []string{"*"}
			}
			target, err := manifestTarget(ctx, s)
			if err != nil {
				return err
			}
			text, err := target.Export(ctx, kinds, patterns)
			if err != nil {
				return fmt.Errorf("%w; --only leaves sections out", err)
			}
			if len(text) == 0 {
				s.Say("Nothing matches.")
			}
			if target.LeavesOutTenants(ctx, kinds) {
				s.Say("This leaves out the topics, schemas, groups, users, quotas and ACLs of tenants. Export those with each tenant's credentials.")
			}
			_, err = s.Cmd.OutOrStdout().Write(text)
			return err
		},
	}
}
