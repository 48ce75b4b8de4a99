package transactions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const transactionHeader = "TRANSACTIONAL-ID STATE PRODUCER EPOCH OPEN-FOR | COORDINATOR TIMEOUT PARTITIONS"

func transactionRow(t kafkaadmin.Transaction) output.Row {
	if !t.Open() {
		t.Started = nil
	}
	return output.Row{tenantname.Name(t.ID), t.State, t.ProducerID, t.ProducerEpoch, output.Since(t.Started), t.Coordinator, time.Duration(t.TimeoutMs) * time.Millisecond, output.PartitionList(t.Partitions)}
}

const producerHeader = "PARTITION PRODUCER EPOCH START-OFFSET IDLE | LAST-SEQUENCE COORDINATOR-EPOCH"

func producerRow(p kafkaadmin.Producer) output.Row {
	return output.Row{p.Shown(), p.ProducerID, p.ProducerEpoch, p.TransactionStartOffset, output.Since(p.LastWrite), p.LastSequence, p.CoordinatorEpoch}
}

func transactionsList(f *pflag.FlagSet) session.Command {
	open := f.Bool("open", false, "only open transactions")
	var olderThan time.Duration
	flags.Duration(f, &olderThan, "older-than", 0, "only transactions that have been open for longer")
	return session.Command{
		Use: "list [PATTERN...]", Short: "List transactional ids", Long: "In a pattern, * and ? are wildcards.",
		Examples: []string{"transactions list", "transactions list --older-than 1m -o wide"}, Complete: session.TransactionIDs,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			all, err := s.Admin.Transactions(ctx)
			all = slices.DeleteFunc(session.Matching(s.ShownTenants, all, args, session.TransactionID), func(t kafkaadmin.Transaction) bool {
				return (*open || olderThan > 0) && !t.Open() || olderThan > 0 && (t.Started == nil || time.Since(*t.Started) < olderThan)
			})
			session.SortByShownName(s, all, session.TransactionID)
			return session.List(s, "transactions", all, err, transactionHeader, transactionRow)
		},
	}
}

func transactionsDescribe(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "describe ID", Short: "Show the state and the partitions of a transactional id",
		Examples: []string{"transactions describe billing-1"}, Complete: session.TransactionIDs,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			found, err := s.Admin.Transactions(ctx, args[0])
			if len(found) == 0 {
				return err
			}
			return s.Print(found[0], output.Fields(transactionHeader, transactionRow(found[0])))
		},
	}
}

func transactionsProducers(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "producers TOPIC[:PARTITIONS]...", Short: "Show the idempotent and transactional producers of partitions",
		Long: "START-OFFSET is where the producer's open transaction begins.", Examples: []string{"transactions producers orders:0"}, Complete: session.TopicNames,
		Run: session.After((*session.Session).Selections, func(ctx context.Context, s *session.Session, selections []kafkaadmin.Selection) error {
			producers, err := s.Admin.Producers(ctx, selections...)
			return session.List(s, "producers", producers, err, producerHeader, producerRow)
		}),
	}
}

func transactionsFindHanging(f *pflag.FlagSet) session.Command {
	var selections []kafkaadmin.Selection
	var olderThan time.Duration
	flags.Duration(f, &olderThan, "older-than", 15*time.Minute, "only transactions whose last record is older")
	flags.Selections(f, &selections, "only in `TOPIC[:PARTITIONS]`")
	return session.Command{
		Use: "find-hanging", Short: "Find open transactions that no coordinator will end",
		Long: "Such a transaction stops read_committed consumers, compaction and tiering. The exit code is 3 if there is one.\n" +
			"It needs permission to describe all transactional ids.",
		Examples: []string{"transactions find-hanging", "transactions find-hanging --topic orders --older-than 1m"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			selections, err := s.FindSelections(ctx, selections)
			if err != nil {
				return err
			}
			hanging, err := s.Admin.FindHanging(ctx, olderThan, selections...)
			if err := session.List(s, "hanging transactions", hanging, err, producerHeader, producerRow); err != nil || len(hanging) == 0 {
				return err
			}
			for _, p := range hanging {
				s.Note("To abort: %s", s.Suggest(fmt.Sprintf("chancery transactions abort --topic %s --partition %d --start-offset %d",
					shell.Word(p.Topic), p.Partition, *p.TransactionStartOffset)))
			}
			return fmt.Errorf("%w %s", session.ErrFound, phrase.Count(len(hanging), "hanging transaction"))
		},
	}
}

func transactionsAbort(f *pflag.FlagSet) session.Command {
	var tp kafkaadmin.TopicPartition
	f.StringVarP(&tp.Topic, "topic", "t", "", "the `TOPIC`")
	f.Int32VarP(&tp.Partition, "partition", "p", 0, "the partition `N`")
	start := f.Int64("start-offset", 0, "the transaction's first `OFFSET`")
	force := f.Bool("force", false, "abort even if the transaction may still commit in other partitions")
	return session.Command{
		Use: "abort --topic TOPIC --partition N --start-offset OFFSET", Short: "Abort a hanging transaction in one partition", Destructive: true,
		Long:      "It refuses a transaction that a coordinator still tracks; 'chancery transactions terminate' ends those.",
		Required:  []string{"topic", "partition", "start-offset"},
		Examples:  []string{"transactions abort --topic orders --partition 0 --start-offset 1200"},
		Unchecked: kafkaadmin.UncheckedOnCluster,
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			var err error
			if s.DryRun {
				_, err = s.Admin.PlanAbort(ctx, tp, *start, *force)
			} else {
				err = s.Admin.AbortHanging(ctx, tp, *start, *force)
			}
			if live, ok := errors.AsType[*kafkaadmin.NotHangingError](err); ok {
				return session.WithAdvice(err, "To abort it in all its partitions: "+s.Suggest("chancery transactions terminate -- "+shell.Word(live.TransactionalID)))
			}
			return s.DoneUnless(err, "TRANSACTION-IN", "aborted", tp.Name())
		},
	}
}

func transactionsTerminate(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "terminate ID", Short: "Fence the producer of a transactional id, and abort its open transaction",
		Examples: []string{"transactions terminate billing-1"}, Destructive: true, Complete: session.TransactionIDs,
		Unchecked: "Write on the transactional id",
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if s.DryRun {
				_, err := s.Admin.Transactions(ctx, args[0])
				return s.DoneUnless(err, "TRANSACTIONAL-ID", session.StatusValid, args[0])
			}
			return s.DoneUnless(s.Admin.Terminate(ctx, args[0]), "TRANSACTIONAL-ID", "terminated", args[0])
		},
	}
}
