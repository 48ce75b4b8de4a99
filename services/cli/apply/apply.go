// Package apply has the commands that make a cluster match YAML files, and write such files.
package apply

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/nodes"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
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
	target, err := manifestTarget(ctx, s)
	if err != nil {
		return err
	}
	changes, err := a.plan(ctx, s, target, m)
	if err != nil {
		return errors.Join(err, errors.New("nothing was changed"))
	}
	describeMoves(ctx, s, changes)
	planned := countWithStatus(changes, manifest.Planned)
	cost := s.ShowCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) {
		cost, err := target.Cost(ctx, changes)
		return cost, session.OnlyForCost(err)
	})
	if !s.Execute {
		return a.report(s, changes, planned, m.LeftOut)
	}
	if err := s.Confirm(ctx); err != nil {
		return err
	}
	if err := s.ConfirmLoss(ctx, cost); err != nil {
		return err
	}
	// The report follows a failure too, because it shows which changes were made.
	err = a.execute(ctx, s, target, m, changes, planned)
	return errors.Join(err, a.report(s, changes, planned, m.LeftOut))
}

// plan returns the changes that make the cluster match the files, unless they are known to be refused.
func (a *applyFlags) plan(ctx context.Context, s *session.Session, target manifest.Target, m *manifest.Manifest) ([]manifest.Change, error) {
	changes, spared, err := target.Plan(ctx, m, a.Options)
	if err != nil {
		return nil, err
	}
	if err := a.handleObjections(s, target.Guard(ctx, m, changes), spared); err != nil {
		return nil, err
	}
	// A preview reads no secrets, so it works for someone who lacks them.
	var readSecret manifest.ReadSecret
	if s.Execute {
		readSecret = secretReader(s)
	}
	if err := target.Check(ctx, changes, readSecret, s.Warn); err != nil {
		return nil, err
	}
	if a.check { // It asks only whether something differs, and not whether this user could change that.
		return changes, nil
	}
	refusal := s.HandlePrecheck(target.Precheck(ctx, changes))
	if s.Execute {
		return changes, refusal
	}
	return changes, s.FailDryRunOrWarn(refusal) // Someone who may only read can still see the plan.
}

// execute makes the planned changes, records each one's status in changes, and waits until the cluster shows them.
func (a *applyFlags) execute(
	ctx context.Context, s *session.Session, target manifest.Target, m *manifest.Manifest, changes []manifest.Change, planned int,
) error {
	if planned == 0 {
		return nil
	}
	bar := s.Progress()
	err := target.Apply(ctx, changes, secretReader(s), func(done int) {
		bar.Update(time.Now(), int64(planned-done), fmt.Sprintf("%d of %s made", done, phrase.Count(planned, "change")))
	})
	bar.Clear()
	if err == nil {
		err = target.Await(ctx, m, a.Prune)
	}
	for _, remains := range target.Remains(ctx, changes) {
		s.Say("%s", remains)
	}
	return err
}

func manifestTarget(ctx context.Context, s *session.Session) (manifest.Target, error) {
	registry, err := s.Registry(ctx, "")
	setReplicas := func(ctx context.Context, wanted map[string]int, checkOnly bool) error {
		return nodes.SetReplicas(ctx, s, wanted, checkOnly)
	}
	return manifest.Target{Admin: s.Admin, Registry: registry, ReadFile: secretReader(s), SetReplicas: setReplicas, Timeout: s.Timeout}, err
}

// handleObjections shows what stands against a plan. With --check nothing is changed, and the exit code says only whether something differs.
func (a *applyFlags) handleObjections(s *session.Session, objections manifest.Objections, spared []string) error {
	s.NoteReadings(objections.Readings...)
	for _, warning := range objections.Warnings {
		s.Warn(warning)
	}
	if a.Prune {
		for _, reason := range spared {
			s.Say("Not pruned, because %s", tenantname.Message(reason))
		}
	}
	if a.check {
		s.Warn(objections.Refusal)
		return nil
	}
	return objections.Refusal
}

func countWithStatus(changes []manifest.Change, status manifest.Status) int {
	return len(lists.Filter(changes, func(c manifest.Change) bool { return c.Status == status }))
}

// report prints the changes with their statuses, and sums them up. planned is how many were to be made.
func (a *applyFlags) report(s *session.Session, changes []manifest.Change, planned int, leftOut []string) error {
	rows := output.Map(changes, changeRow)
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
	if kept := countWithStatus(changes, manifest.Kept); kept > 0 {
		s.Say("Without --prune, the plan leaves out %s.", phrase.Count(kept, "removal"))
	}
	var except string
	if len(leftOut) > 0 {
		except = ", leaving out " + phrase.Count(len(leftOut), "part") + " that the warnings name"
	}
	done := countWithStatus(changes, manifest.Done)
	switch {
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

func changeRow(c manifest.Change) output.Row {
	settings := output.Map(c.Settings, func(setting manifest.Setting) string { return describeSetting(c, setting) })
	if c.Kind == manifest.Topic && c.Action == manifest.Delete {
		settings = []string{"with all its records"}
	}
	return output.Row{c.Action, c.Kind, tenantname.Text(c.ShownName), c.Status, strings.Join(settings, ", "), c.Source}
}

func describeSetting(c manifest.Change, s manifest.Setting) string {
	switch {
	case c.Kind == manifest.User: // The value is a password.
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
