package troubleshoot

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/docs"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/spelling"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Runbook defines 'chancery runbook'.
func Runbook(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "runbook [NAME]", Short: "Print a runbook or another page of the manual, or list them",
		Long: "The pages are part of this binary. NAME may also be the name of an alert, of a finding of diagnose or of an error\n" +
			"that a client gets, or the path that an alert, a finding, a log line or another page cites.",
		Examples: []string{"runbook", "runbook stuck-group", "runbook ChanceryDiskFull", "runbook under-replicated", "runbook POLICY_VIOLATION"},
		Local:    true,
		Run: func(_ context.Context, s *session.Session, args []string) error {
			if len(args) == 0 {
				return session.List(s, "pages", docs.Pages(), nil, "NAME KIND TITLE", func(p docs.Page) output.Row {
					return output.Row{p.Name, map[bool]string{true: "runbook", false: "manual"}[p.Runbook], p.Title}
				})
			}
			page, ok := docs.Find(args[0])
			if !ok {
				page, ok = docs.RunbookOf(args[0])
			}
			if !ok {
				page, ok = errorPage(args[0])
			}
			if !ok {
				return unknownPage(args[0])
			}
			if !s.ForPeople() {
				return s.Print(struct {
					docs.Page
					Markdown string `json:"markdown"`
				}{page, page.Markdown}, output.TableOf([]docs.Page{page}, "NAME", func(p docs.Page) output.Row { return output.Row{p.Name} }))
			}
			_, err := io.WriteString(s.Cmd.OutOrStdout(), page.Markdown)
			return err
		},
		Adjust: func(c *cobra.Command) {
			c.Aliases = []string{"runbooks"}
			c.SuggestFor = []string{"docs", "manual"}
			c.ValidArgsFunction = func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
				names := output.Map(docs.Pages(), func(p docs.Page) string { return p.Name })
				return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, typed) }), cobra.ShellCompDirectiveNoFileComp
			}
		},
	}
}

// errorAliases are the names that clients have for Kafka's errors, in the form of errorWords or foldError. They are needed where
// folding alone does not lead to the protocol's name.
var errorAliases = map[string]errcode.Code{
	"recordtoolarge": errcode.MessageTooLarge, "msgsizetoolarge": errcode.MessageTooLarge, "recordbatchtoolarge": errcode.RecordListTooLarge,
	"unknowntopicorpart": errcode.UnknownTopicOrPartition, "notleaderforpartition": errcode.NotLeaderOrFollower,
	"timeout": errcode.RequestTimedOut, "topicexists": errcode.TopicAlreadyExists, "invalidconfiguration": errcode.InvalidConfig,
	"corruptrecord": errcode.CorruptMessage, "invalidmsg": errcode.CorruptMessage, "outofordersequence": errcode.OutOfOrderSequenceNumber,
	"invalidpidmapping": errcode.InvalidProducerIdMapping, "groupcoordinatornotavailable": errcode.CoordinatorNotAvailable,
	"notcoordinatorforgroup": errcode.NotCoordinator, "grouploadinprogress": errcode.CoordinatorLoadInProgress,
	"messagesizetoolarge": errcode.MessageTooLarge, "msgtimedout": errcode.RequestTimedOut, "messagetimedout": errcode.RequestTimedOut,
	"notenoughinsyncreplicas": errcode.NotEnoughReplicas, "unknownmember": errcode.UnknownMemberId,
	// These would be ordinary words without their endings.
	"commitfailedexception": errcode.UnknownMemberId, "commitfailederror": errcode.UnknownMemberId, "topicexception": errcode.InvalidTopicException,
}

// These match, in lower case, what clients put before and between the words of an error's name, and after them.
var (
	errorDecoration = regexp.MustCompile(`[-_: ]|^(.*\.|broker:|local:|rd_kafka_resp_)?(err)?`)
	errorEnding     = regexp.MustCompile(`(failed)?(exception|error)?$`)
)

// errorWords returns the words of an error's name in lower case, without separators and without a client's prefix: "Broker: Not enough
// in-sync replicas" becomes "notenoughinsyncreplicas".
func errorWords(name string) string {
	return errorDecoration.ReplaceAllString(strings.ToLower(strings.TrimSuffix(name, ".")), "")
}

// foldError gives TOPIC_AUTHORIZATION_FAILED and org.apache.kafka.common.errors.TopicAuthorizationException the same text.
func foldError(name string) string {
	return errorEnding.ReplaceAllString(errorWords(name), "")
}

func errorCodes() (codes []errcode.Code) {
	for code := errcode.UnknownServerError; code <= errcode.ControllerIdNotRegistered; code++ {
		if code != errcode.None {
			codes = append(codes, code)
		}
	}
	return codes
}

// errorNamed finds one of Kafka's errors by the name that the protocol or a client has for it.
func errorNamed(name string) (errcode.Code, bool) {
	folded := foldError(name)
	if code := cmp.Or(errorAliases[errorWords(name)], errorAliases[folded]); code != errcode.None {
		return code, true
	}
	return lists.Find(errorCodes(), func(code errcode.Code) bool { return foldError(code.Name()) == folded })
}

// errorPage explains one of Kafka's errors: by the manual, or else by the protocol's own description.
func errorPage(name string) (docs.Page, bool) {
	code, ok := errorNamed(name)
	if !ok {
		return docs.Page{}, false
	}
	if page, ok := docs.CausesOf(code.Name()); ok {
		return page, true
	}
	text := fmt.Sprintf("# %s\n\n%s\n\nThe manual lists no causes of this error. Read the message that came with it, and run `chancery diagnose`.\n",
		code.Name(), code.Message())
	return docs.Page{Name: docs.ErrorsPage, Title: code.Name(), Markdown: text}, true
}

func unknownPage(name string) error {
	pages := output.Map(docs.Pages(), func(p docs.Page) string { return p.Name })
	near := spelling.Nearest(name, pages)
	if near == "" {
		near = spelling.Nearest(strings.ToUpper(name), output.Map(errorCodes(), errcode.Code.Name))
	}
	if near != "" {
		return session.Usagef("there is no page, alert, finding or error %q, did you mean %s?", name, near)
	}
	return session.Usagef("there is no page, alert, finding or error %q; 'chancery runbook' lists the pages", name)
}
