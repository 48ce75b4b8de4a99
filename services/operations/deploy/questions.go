package deploy

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/readiness"
	"chancery.example/chancery.git/services/kafka/metaproperties"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// A machine gets a list of questions in one ssh call, such as about its binary, its systemd units and its files. scripts/observe.sh answers
// with lines that each begin with the position of their question, and leaves out a file that does not exist.

// question is one argument of scripts/observe.sh, with the reader of its answer.
type question struct {
	subject string
	read    func(fields []string) error
}

// askAll puts questions to the hosts that have not failed before. The readers run one at a time.
func (r *run) askAll(ctx context.Context, questions map[string][]question, site *plan.Site) error {
	var mu sync.Mutex
	hosts := lists.Filter(slices.Sorted(maps.Keys(questions)), func(host string) bool { return site.Unreachable[host] == "" })
	return forEach(hosts, func(host string) error {
		subjects := lists.Map(questions[host], func(q question) string { return q.subject })
		lines, err := r.ask(ctx, host, []string{"observe"}, nil, subjects...)
		mu.Lock()
		defer mu.Unlock()
		if _, isSilent := errors.AsType[unreachable](err); isSilent {
			site.Unreachable[host] = err.Error()
			return nil
		}
		if err == nil {
			err = readAnswers(questions[host], lines)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", host, err)
		}
		return nil
	})
}

func readAnswers(questions []question, lines []string) error {
	for _, line := range lines {
		fields := strings.Split(line, " ")
		position, err := strconv.Atoi(fields[0])
		if err != nil || position < 0 || position >= len(questions) {
			return errors.New("its answer has a line that nothing has asked for")
		}
		if err := questions[position].read(fields[1:]); err != nil {
			return fmt.Errorf("%s: %w", questions[position].subject, err)
		}
	}
	return nil
}

var errFields = errors.New("the answer has the wrong number of fields")

// remoteFile is a file on a machine.
type remoteFile struct {
	data      []byte
	written   time.Time
	isPrivate bool
}

// aboutFile asks for a file, and calls use if it exists. The answer's fields are its time, mode, owner and contents.
func aboutFile(name string, use func(remoteFile) error) question {
	return question{"file:" + name, func(fields []string) error {
		if len(fields) != 4 {
			return errFields
		}
		seconds, timeErr := strconv.ParseInt(fields[0], 10, 64)
		mode, modeErr := strconv.ParseUint(fields[1], 8, 32)
		data, dataErr := base64.StdEncoding.DecodeString(fields[3])
		if err := errors.Join(timeErr, modeErr, dataErr); err != nil {
			return err
		}
		// Root may own a file that the service reads through its group.
		isReadable := fields[2] == "chancery" || mode&0o040 != 0
		return use(remoteFile{data, time.Unix(seconds, 0), isReadable && mode&0o007 == 0})
	}}
}

// aboutUnit passes on the unit's properties, and nothing if it is not installed.
func aboutUnit(name string, use func(properties map[string]string)) question {
	return question{"unit:" + name, func(fields []string) error {
		text, err := base64.StdEncoding.DecodeString(strings.Join(fields, ""))
		properties := map[string]string{}
		for line := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			properties[key] = value
		}
		if err == nil && (properties["LoadState"] != "not-found" || properties["MainPID"] != "0") {
			use(properties)
		}
		return err
	}}
}

func unitOf(properties map[string]string) plan.Unit {
	u := plan.Unit{Enabled: properties["UnitFileState"] == "enabled", Version: properties["Version"], Replaced: properties["Replaced"] == "yes"}
	// A time that cannot be read is the zero one, before any file's, which costs a restart at most.
	u.Since, _ = time.Parse("Mon 2006-01-02 15:04:05 MST", properties["ExecMainStartTimestamp"])
	switch {
	case properties["ActiveState"] == "active":
		u.State = plan.Running
	case properties["ActiveState"] == "activating" && properties["MainPID"] != "0":
		u.State = plan.Starting
	}
	u.RunsGateway = u.State != plan.Down && properties["StatusText"] == readiness.Joined
	return u
}

// aboutDir asks for a data directory. The answer's fields say whether the service can write there, and whether it has a meta.properties,
// whose contents then follow.
func aboutDir(path string, use func(plan.Directory)) question {
	return question{"dir:" + path, func(fields []string) error {
		if len(fields) == 0 {
			return errFields
		}
		data, err := base64.StdEncoding.DecodeString(strings.Join(fields[min(2, len(fields)):], ""))
		values := metaproperties.Values(data)
		use(plan.Directory{
			Path: path, IsWritable: fields[0] == "writable", IsUsed: len(fields) > 1,
			ClusterID: values["cluster.id"], NodeID: values["node.id"],
		})
		return err
	}}
}

// aboutNetwork fills in how a machine finds some hosts, and what a new machine needs besides.
func aboutNetwork(hosts []string, n *plan.Network) []question {
	n.Hosts = map[string]plan.Reach{}
	questions := lists.Map(hosts, func(host string) question {
		return question{"host:" + host, func(fields []string) error {
			n.Hosts[host] = plan.Reach(strings.Join(fields, ""))
			return nil
		}}
	})
	return append(questions,
		question{"listeners", func(fields []string) error {
			n.Listeners = lists.Pick(fields, parseListener)
			return nil
		}},
		question{"systemd", func(fields []string) error {
			n.Systemd, _ = strconv.Atoi(strings.Join(fields, "")) // Without a version it is unknown.
			return nil
		}})
}

// parseListener reads an address as ss prints it, such as *:22, [::]:22 or 127.0.0.53%lo:53.
func parseListener(text string) (netip.AddrPort, bool) {
	host, port, _ := net.SplitHostPort(text) // What is no address has no port.
	host, _, _ = strings.Cut(strings.Replace(host, "*", "::", 1), "%")
	address, err := netip.ParseAddrPort(net.JoinHostPort(host, port))
	return address, err == nil
}
