package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// route is one connection of a load of raw frames: a leader's address, and partitions that it leads.
type route struct {
	address    string
	partitions []int32
}

// spread gives every leader the same number of connections, as few as make the wanted total, and deals its partitions out to them.
func spread(leaders []route, connections int) []route {
	var routes []route
	for _, leader := range leaders {
		own := make([]route, min((connections+len(leaders)-1)/len(leaders), len(leader.partitions)))
		for i, p := range leader.partitions {
			r := &own[i%len(own)]
			r.address = leader.address
			r.partitions = append(r.partitions, p)
		}
		routes = append(routes, own...)
	}
	return routes
}

// routes waits until all partitions of a topic have leaders, and spreads connections over those.
func (to target) routes(ctx context.Context, topic string, connections int) ([]route, error) {
	if to.floorNodes > 0 {
		leaders := make([]route, to.floorNodes)
		for p := range topicPartitions {
			r := &leaders[p%len(leaders)]
			r.address = to.bootstrap[0]
			r.partitions = append(r.partitions, int32(p))
		}
		return spread(leaders, connections), nil
	}
	var leaders []route
	err := await(ctx, "the leaders of "+topic, func(ctx context.Context) error {
		metadata, err := to.admin().Metadata(ctx, topic)
		err = cmp.Or(err, metadata.Topics.Error())
		if err == nil {
			leaders, err = leadersIn(metadata.Brokers, metadata.Topics[topic].Partitions.Sorted())
		}
		return err
	})
	return spread(leaders, connections), err
}

func leadersIn(brokers kadm.BrokerDetails, partitions []kadm.PartitionDetail) ([]route, error) {
	leaders := make([]route, len(brokers))
	for _, p := range partitions {
		i := slices.Index(brokers.NodeIDs(), p.Leader)
		if i < 0 {
			return nil, fmt.Errorf("partition %d has no leader", p.Partition)
		}
		leaders[i] = route{hostPort(brokers[i].Host, int(brokers[i].Port)), append(leaders[i].partitions, p.Partition)}
	}
	return slices.DeleteFunc(leaders, func(r route) bool { return r.partitions == nil }), nil
}

// awaitBrokers waits until the metadata of the target lists a number of brokers.
func awaitBrokers(ctx context.Context, to target, brokers int) error {
	return await(ctx, "the brokers behind "+to.bootstrap[0], func(ctx context.Context) error {
		resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, to.client)
		if err == nil && len(resp.Brokers) < brokers {
			err = fmt.Errorf("%d of %d are there", len(resp.Brokers), brokers)
		}
		return err
	})
}

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// await repeats an attempt until it succeeds, for at most startTimeout.
func await(ctx context.Context, what string, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := attempt(ctx)
		if err == nil {
			return nil
		}
		if pause(ctx, 100*time.Millisecond, nil) != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
	}
}
