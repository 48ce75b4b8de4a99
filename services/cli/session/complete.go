package session

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
)

// completionTimeout keeps a shell responsive when the cluster is not. --timeout overrides it.
const completionTimeout = 900 * time.Millisecond

// Completer returns the candidates for the argument after args. A shell has no place for errors.
type Completer func(ctx context.Context, s *Session, args []string) []string

func (s *Session) addCompletions(arguments Completer) {
	s.Cmd.ValidArgsFunction = func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if strings.Contains(c.Use, "FILE") {
			return nil, cobra.ShellCompDirectiveDefault
		}
		full := ArgsFromUse(c, args) == nil && ArgsFromUse(c, append(slices.Clone(args), prefix)) != nil
		if arguments == nil || full {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return s.completion(arguments)(c, args, prefix)
	}
	s.Cmd.Flags().VisitAll(func(f *pflag.Flag) {
		var complete cobra.CompletionFunc
		placeholder, _ := pflag.UnquoteUsage(f)
		switch c, fixed := f.Value.(flags.ChoiceValue); {
		case fixed:
			complete = cobra.FixedCompletions(c.Choices, cobra.ShellCompDirectiveNoFileComp)
		case f.Name == "topic":
			complete = s.completion(TopicNames)
		case f.Name == "group":
			complete = s.completion(GroupNames)
		case f.Name == "context":
			complete = s.completion(ContextNames)
		case f.Name == "operation":
			complete = cobra.FixedCompletions(kafkaadmin.OperationNames(), cobra.ShellCompDirectiveNoFileComp)
		case placeholder == "POSITION":
			complete = cobra.FixedCompletions([]string{"start", "end"}, cobra.ShellCompDirectiveNoFileComp)
		case slices.Contains([]string{"", "FILE", "DIR", "PATTERN"}, placeholder):
			return
		default:
			complete = cobra.NoFileCompletions
		}
		_ = s.Cmd.RegisterFlagCompletionFunc(f.Name, complete) // fails only for an unknown flag
	})
}

func (s *Session) completion(candidates Completer) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if !c.Flags().Changed("timeout") {
			s.Timeout = completionTimeout
		}
		ctx, cancel := s.Step(c.Context())
		defer cancel()
		if s.open(ctx, cancel) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer s.Client.Close()
		// Anyone can name a group, and completion scripts expand what they are given.
		return slices.DeleteFunc(candidates(ctx, s, args), func(name string) bool {
			return !strings.HasPrefix(name, prefix) || browse.Escape(name) != name || strings.ContainsAny(name, "$`\\\"'<>()|&;!{}")
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// TopicNames completes a topic.
func TopicNames(ctx context.Context, s *Session, _ []string) []string {
	topics, _ := s.Admin.Topics(ctx)
	return kafkaadmin.TopicNames(topics)
}

// GroupNames completes a group.
func GroupNames(ctx context.Context, s *Session, _ []string) []string {
	groups, _ := s.Admin.Groups(ctx)
	return output.Map(groups, GroupName)
}

// NodeIDs completes a node.
func NodeIDs(ctx context.Context, s *Session, _ []string) []string {
	cluster, _ := s.Admin.Cluster(ctx)
	return output.Map(cluster.Nodes, func(n kafkaadmin.Node) string { return fmt.Sprint(n.ID) })
}

// TransactionIDs completes a transactional id.
func TransactionIDs(ctx context.Context, s *Session, _ []string) []string {
	all, _ := s.Admin.Transactions(ctx)
	return output.Map(all, TransactionID)
}

// UserNames completes a SCRAM user.
func UserNames(ctx context.Context, s *Session, _ []string) []string {
	all, _ := s.Admin.Credentials(ctx)
	return slices.Compact(output.Map(all, CredentialUser))
}

// ContextNames completes a saved context.
func ContextNames(_ context.Context, s *Session, _ []string) []string {
	contexts, err := connect.LoadContexts(s.Getenv)
	if err != nil {
		return nil
	}
	return contexts.Names()
}

// FirstThen completes the first argument with first, and the others with rest, which may be nil.
func FirstThen(first, rest Completer) Completer {
	return func(ctx context.Context, s *Session, args []string) []string {
		switch {
		case len(args) == 0:
			return first(ctx, s, args)
		case rest != nil:
			return rest(ctx, s, args)
		}
		return nil
	}
}

// TransactionID returns the name by which a transaction is matched and sorted.
func TransactionID(t kafkaadmin.Transaction) string { return t.ID }

// CredentialUser returns the name by which a credential is matched and sorted.
func CredentialUser(c kafkaadmin.Credential) string { return c.User }
