package server

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestTheClosesOfEachClientAreFarApart(t *testing.T) {
	const clients = 500
	period := planHandOver(30 * time.Second).closes
	for each := 2; each <= 8; each++ {
		var conns []*conn
		for i := range clients * each {
			c := &conn{opened: time.Duration(i)}
			c.meter.identity.Store(&report.Identity{Host: fmt.Sprint(i % clients), ClientID: "rdkafka"})
			conns = append(conns, c)
		}
		byHost := map[string][]time.Duration{}
		for c, after := range turns(conns, period) {
			host := c.meter.identity.Load().Host
			byHost[host] = append(byHost[host], after)
		}
		for host, moments := range byHost {
			slices.Sort(moments)
			for i := 1; i < each; i++ {
				if moments[i]-moments[i-1] < time.Second/2 || moments[i] > period {
					t.Fatalf("client %s: got closes at %v, want them half a second apart within %v", host, moments, period)
				}
			}
		}
	}
}

func TestAHandOverFitsEveryTimeLimit(t *testing.T) {
	for _, limit := range []time.Duration{time.Second, 10 * time.Second, 30 * time.Second, time.Hour} {
		got := planHandOver(limit)
		if sum := got.notice + got.closes + got.refresh + got.lastCloses; sum > limit*2/3 || got.closes < min(limit/4, report.SpreadTime) {
			t.Errorf("%v: got %+v, want two thirds at most, and a quarter for the closes", limit, got)
		}
	}
}

func TestOnlyConnectionsWithTheSameGatewaysAreCompared(t *testing.T) {
	acme := metadata.Client{Listener: "ACME"}
	tls := metadata.Client{Listener: "TLS"}
	successors := successorsByClient{acme: {2: 2, 3: 3}, tls: {2: 2}, {Listener: "SASL"}: {2: 2}}
	current := report.Gateway{
		GatewayLoad: &report.GatewayLoad{Connections: 1111}, ListenerConnections: map[string]int{"ACME": 1, "TLS": 10, "SASL": 100, "OTHER": 1000},
	}
	for name, c := range map[string]struct {
		client metadata.Client
		answer report.Gateway
		want   int
	}{
		"a listener with a gateway of its own": {acme, current, 1},
		"listeners with the same gateways":     {tls, current, 110},
		"a gateway that tells only its total":  {tls, report.Gateway{GatewayLoad: current.GatewayLoad}, 1111},
	} {
		if got := successors.peer(c.client, 2, c.answer); got.Connections != c.want || got.Silent {
			t.Errorf("%s: got %+v, want %d connections", name, got, c.want)
		}
	}
}
