package kafka_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/meter/kafka"
	"github.com/drossel-dev/drossel/test/machine"
)

// deliver retries an event as a meter would. It must then be the only one in the topic.
func deliver(t *testing.T, sink *kafka.Sink, c *kfake.Cluster, n int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for attempt := 1; ; attempt++ {
		_, err := sink.Send(ctx, []meter.Event{event(n)})
		if err == nil {
			break
		}
		if attempt == 4 {
			t.Fatalf("delivery does not resume: %v", err)
		}
	}
	if stored := c.PartitionInfo("usage", 0).HighWatermark; stored != 1 {
		t.Fatalf("the topic has %d records, want 1", stored)
	}
}

func TestRecreatedTopic(t *testing.T) {
	t.Parallel()
	c := broker(t)
	sink := sinkOf(t, "kafka://"+c.ListenAddrs()[0]+"/usage", nil)
	deliver(t, sink, c, 0)
	admin, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	for _, r := range []kmsg.Request{
		&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("usage")}}},
		&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "usage", NumPartitions: 1, ReplicationFactor: 1}}},
	} {
		if _, err := admin.Request(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	deliver(t, sink, c, 1)
}

func TestReplacedCluster(t *testing.T) {
	t.Parallel()
	old := broker(t)
	addr := old.ListenAddrs()[0]
	sink := sinkOf(t, "kafka://"+addr+"/usage", nil)
	deliver(t, sink, old, 0)
	old.Close()
	deliver(t, sink, broker(t, kfake.ListenFn(func(string, string) (net.Listener, error) { return net.Listen("tcp", addr) })), 1)
}

func TestRefusedProducerID(t *testing.T) {
	t.Parallel()
	for _, refusal := range []*kerr.Error{kerr.ClusterAuthorizationFailed, kerr.UnknownServerError} {
		c := broker(t)
		c.ControlKey(int16(kmsg.InitProducerID), func(r kmsg.Request) (kmsg.Response, error, bool) {
			res := r.ResponseKind().(*kmsg.InitProducerIDResponse)
			res.ErrorCode = refusal.Code
			return res, nil, true
		})
		deliver(t, sinkOf(t, "kafka://"+c.ListenAddrs()[0]+"/usage", nil), c, 0)
	}
}

func TestUnreachableAdvertisedAddress(t *testing.T) {
	t.Parallel()
	c := broker(t)
	wrong, err := net.ResolveTCPAddr("tcp", machine.ClosedAddr(t))
	if err != nil {
		t.Fatal(err)
	}
	var corrected atomic.Bool
	id := c.TopicInfo("usage").TopicID
	c.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		res := r.ResponseKind().(*kmsg.MetadataResponse)
		res.Brokers = []kmsg.MetadataResponseBroker{{Host: wrong.IP.String(), Port: int32(wrong.Port)}}
		res.Topics = []kmsg.MetadataResponseTopic{{Topic: new("usage"), TopicID: id, Partitions: []kmsg.MetadataResponseTopicPartition{{}}}}
		return res, nil, !corrected.Load()
	})
	sink := sinkOf(t, "kafka://"+c.ListenAddrs()[0]+"/usage", nil)
	for timeout := 100 * time.Millisecond; ; timeout *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, err := sink.Send(ctx, []meter.Event{event(0)})
		cancel()
		if err == nil || timeout > 20*time.Second {
			t.Fatalf("got %v, want an error that names %v", err, wrong)
		}
		if strings.Contains(err.Error(), wrong.String()+", the address in its advertised.listeners") {
			break
		}
	}
	corrected.Store(true)
	deliver(t, sink, c, 0)
}
