package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

func transactionID(t kafkaadmin.Transaction) string { return t.ID }

const transactionHeader = "TRANSACTIONAL-ID STATE PRODUCER EPOCH OPEN-FOR | COORDINATOR TIMEOUT PARTITIONS"

func transactionRow(t kafkaadmin.Transaction) row {
	if !t.Open() {
		t.Started = nil
	}
	return row{tenantname.Name(t.ID), t.State, t.ProducerID, t.ProducerEpoch, since(t.Started), t.Coordinator, time.Duration(t.TimeoutMs) * time.Millisecond, partitionList(t.Partitions)}
}

const producerHeader = "PARTITION PRODUCER EPOCH START-OFFSET IDLE | LAST-SEQUENCE COORDINATOR-EPOCH"

func producerRow(p kafkaadmin.Producer) row {
	return row{p.Shown(), p.ProducerID, p.ProducerEpoch, p.TransactionStartOffset, since(p.LastWrite), p.LastSequence, p.CoordinatorEpoch}
}

func transactionsList(f *pflag.FlagSet) command {
	open := f.Bool("open", false, "only open transactions")
	var olderThan time.Duration
	DurationFlag(f, &olderThan, "older-than", 0, "only transactions that have been open for longer")
	return command{
		use: "list [PATTERN...]", short: "List transactional ids", long: "In a pattern, * and ? are wildcards.",
		examples: []string{"transactions list", "transactions list --older-than 1m -o wide"}, complete: transactionIDs,
		run: func(ctx context.Context, s *session, args []string) error {
			all, err := s.admin.Transactions(ctx)
			all = slices.DeleteFunc(matching(s.shownTenants, all, args, transactionID), func(t kafkaadmin.Transaction) bool {
				return (*open || olderThan > 0) && !t.Open() || olderThan > 0 && (t.Started == nil || time.Since(*t.Started) < olderThan)
			})
			sortByShownName(s, all, transactionID)
			return list(s, "transactions", all, err, transactionHeader, transactionRow)
		},
	}
}

func transactionsDescribe(*pflag.FlagSet) command {
	return command{
		use: "describe ID", short: "Show the state and the partitions of a transactional id",
		examples: []string{"transactions describe billing-1"}, complete: transactionIDs,
		run: func(ctx context.Context, s *session, args []string) error {
			found, err := s.admin.Transactions(ctx, args[0])
			if len(found) == 0 {
				return err
			}
			return s.print(found[0], fields(transactionHeader, transactionRow(found[0])))
		},
	}
}

func transactionsProducers(*pflag.FlagSet) command {
	return command{
		use: "producers TOPIC[:PARTITIONS]...", short: "Show the idempotent and transactional producers of partitions",
		long: "START-OFFSET is where the producer's open transaction begins.", examples: []string{"transactions producers orders:0"}, complete: topicNames,
		run: after((*session).selections, func(ctx context.Context, s *session, selections []kafkaadmin.Selection) error {
			producers, err := s.admin.Producers(ctx, selections...)
			return list(s, "producers", producers, err, producerHeader, producerRow)
		}),
	}
}

func transactionsFindHanging(f *pflag.FlagSet) command {
	var selections []kafkaadmin.Selection
	var olderThan time.Duration
	DurationFlag(f, &olderThan, "older-than", 15*time.Minute, "only transactions whose last record is older")
	selectionsFlag(f, &selections, "only in `TOPIC[:PARTITIONS]`")
	return command{
		use: "find-hanging", short: "Find open transactions that no coordinator will end",
		long: "Such a transaction stops read_committed consumers, compaction and tiering. The exit code is 3 if there is one.\n" +
			"It needs permission to describe all transactional ids.",
		examples: []string{"transactions find-hanging", "transactions find-hanging --topic orders --older-than 1m"},
		run: func(ctx context.Context, s *session, _ []string) error {
			selections, err := s.findSelections(ctx, selections)
			if err != nil {
				return err
			}
			hanging, err := s.admin.FindHanging(ctx, olderThan, selections...)
			if err := list(s, "hanging transactions", hanging, err, producerHeader, producerRow); err != nil || len(hanging) == 0 {
				return err
			}
			for _, p := range hanging {
				s.note("To abort: %s", s.suggest(fmt.Sprintf("chancery transactions abort --topic %s --partition %d --start-offset %d",
					shell.Word(p.Topic), p.Partition, *p.TransactionStartOffset)))
			}
			return fmt.Errorf("%w %s", ErrFound, count(len(hanging), "hanging transaction"))
		},
	}
}

func transactionsAbort(f *pflag.FlagSet) command {
	var tp kafkaadmin.TopicPartition
	f.StringVarP(&tp.Topic, "topic", "t", "", "the `TOPIC`")
	f.Int32VarP(&tp.Partition, "partition", "p", 0, "the partition `N`")
	start := f.Int64("start-offset", 0, "the transaction's first `OFFSET`")
	force := f.Bool("force", false, "abort even if the transaction may still commit in other partitions")
	return command{
		use: "abort --topic TOPIC --partition N --start-offset OFFSET", short: "Abort a hanging transaction in one partition", destructive: true,
		long:     "It refuses a transaction that a coordinator still tracks; 'chancery transactions terminate' ends those.",
		required: []string{"topic", "partition", "start-offset"},
		examples: []string{"transactions abort --topic orders --partition 0 --start-offset 1200"},
		run: func(ctx context.Context, s *session, _ []string) error {
			var err error
			if s.dryRun {
				_, err = s.admin.PlanAbort(ctx, tp, *start, *force)
			} else {
				err = s.admin.AbortHanging(ctx, tp, *start, *force)
			}
			if live, ok := errors.AsType[*kafkaadmin.NotHangingError](err); ok {
				return explained{err, "To abort it in all its partitions: " + s.suggest("chancery transactions terminate -- "+shell.Word(live.TransactionalID))}
			}
			return s.doneUnless(err, "TRANSACTION-IN", "aborted", tp.Name())
		},
	}
}

func transactionsTerminate(*pflag.FlagSet) command {
	return command{
		use: "terminate ID", short: "Fence the producer of a transactional id, and abort its open transaction",
		examples: []string{"transactions terminate billing-1"}, destructive: true, complete: transactionIDs,
		run: func(ctx context.Context, s *session, args []string) error {
			if s.dryRun {
				_, err := s.admin.Transactions(ctx, args[0])
				return s.doneUnless(err, "TRANSACTIONAL-ID", statusValid, args[0])
			}
			return s.doneUnless(s.admin.Terminate(ctx, args[0]), "TRANSACTIONAL-ID", "terminated", args[0])
		},
	}
}
