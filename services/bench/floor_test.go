package main

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/testkit/ports"
)

// productionFloor runs the floor's processes in this one, and returns a connection to its gateway and its folder.
func productionFloor(t *testing.T) (*conn, string) {
	dir := t.TempDir()
	port, err := ports.FreeRun(floorPorts)
	if err != nil {
		t.Fatal(err)
	}
	if err := certificatesIn(dir).Issue(certs.Options{}); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	var gateway string
	for process := range floorGateway + 1 {
		ready := make(chan string, 1)
		running.Go(func() {
			defer close(ready)
			if err := serveProductionFloor(t.Context(), dir, port, process, func(address string) { ready <- address }); err != nil {
				t.Error(err)
			}
		})
		gateway = <-ready
		if gateway == "" {
			t.FailNow()
		}
	}
	var to target
	to.tls, err = tlsConfig(certificatesIn(dir), "")
	if err != nil {
		t.Fatal(err)
	}
	c, err := to.dial(t.Context(), gateway)
	if err != nil {
		t.Fatal(err)
	}
	return c, dir
}

func produceFrame(correlation int32, batch []byte, partitions ...int32) []byte {
	topic := kmsg.ProduceRequestTopic{Topic: "t"}
	for _, p := range partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch})
	}
	return frame(&kmsg.ProduceRequest{Version: produceVersion, Acks: -1, Topics: []kmsg.ProduceRequestTopic{topic}}, correlation)
}

func TestTheProductionFloorAnswersWhatAllReplicasHaveWritten(t *testing.T) {
	const requests = 20
	for _, batchBytes := range []int{100, 64 << 10} {
		c, dir := productionFloor(t)
		batch := buildBatch(batchBytes, 100)
		for i := range int32(requests) {
			if _, err := c.Write(produceFrame(i, batch, 1, 4)); err != nil {
				t.Fatal(err)
			}
		}
		for i := range uint32(requests) {
			f, err := c.readFrame()
			if err != nil {
				t.Fatal(err)
			}
			resp := kmsg.ProduceResponse{Version: produceVersion}
			if err := resp.ReadFrom(f[flexibleResponseHeader:]); err != nil || binary.BigEndian.Uint32(f) != i || len(resp.Topics[0].Partitions) != 2 {
				t.Fatalf("got %x and error %v, want the response to request %d", f, err, i)
			}
		}
		files, _ := filepath.Glob(filepath.Join(dir, "segment*"))
		if len(files) != 2*floorReplicas {
			t.Fatalf("got %d files, want one for each replica of two partitions", len(files))
		}
		for _, file := range files {
			if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, bytes.Repeat(batch, requests)) {
				t.Errorf("got %d bytes and error %v, want %d batches of %d", len(got), err, requests, len(batch))
			}
		}
	}
}

func TestTheProductionFloorRefusesAWrongChecksum(t *testing.T) {
	c, _ := productionFloor(t)
	batch := buildBatch(100, 100)
	batch[len(batch)-2]++
	if _, err := c.Write(produceFrame(0, batch, 0)); err != nil {
		t.Fatal(err)
	}
	if f, err := c.readFrame(); err == nil {
		t.Errorf("got the response %x, want the connection closed", f)
	}
}

func FuzzEachBatch(f *testing.F) {
	f.Add(produceFrame(0, buildBatch(100, 100), 0, 11)[4:])
	f.Add(produceFrame(0, nil, 0)[4:])
	f.Add(produceFrame(0, buildBatch(100, 100), topicPartitions)[4:])
	f.Fuzz(func(t *testing.T, request []byte) {
		eachBatch(request, func(partition int, batch []byte) error {
			if partition < 0 || partition >= topicPartitions || len(batch) < batchHeaderBytes {
				t.Errorf("got a batch of %d bytes for partition %d", len(batch), partition)
			}
			return nil
		})
	})
}
