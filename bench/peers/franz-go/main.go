package main

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/bits"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"peers/fg/security"
)

func cpu() (float64, int64) {
	var u syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return float64(u.Utime.Sec+u.Stime.Sec) + float64(u.Utime.Usec+u.Stime.Usec)/1e6, u.Maxrss / 1024
}
func compression(codec string) kgo.CompressionCodec {
	switch codec {
	case "none":
		return kgo.NoCompression()
	case "lz4":
		return kgo.Lz4Compression()
	}
	panic("no codec " + codec)
}

// histogram counts microseconds by their highest ten bits.
type histogram struct {
	counts [32 << 10]int64
	total  int64
}

func (h *histogram) add(micros int64) {
	shift := bits.Len64(uint64(micros >> 10))
	h.counts[shift<<10+int(micros>>shift)]++
	h.total++
}

func (h *histogram) millis(quantile float64) float64 {
	rank := int64(quantile * float64(h.total-1))
	for at := range h.counts {
		if rank -= h.counts[at]; rank < 0 {
			return float64(int64(at&1023)<<(at>>10)) / 1e3
		}
	}
	return 0
}

// At full speed, the clock is read once for this number of acknowledgements, as in Milena's program.
const acksPerClockRead = 64

// delivery is reused, so that a record costs no allocation.
type delivery struct {
	record  kgo.Record
	sent    time.Time
	promise func(*kgo.Record, error)
}

func main() {
	boot := flag.String("bootstrap", "", "")
	topic := flag.String("topic", "", "")
	n := flag.Int("records", 1000000, "")
	size := flag.Int("size", 100, "")
	linger := flag.Int("linger", 5, "")
	rate := flag.Int("rate", 0, "")
	parts := flag.Int("partitions", 0, "")
	sick := flag.String("sick", "", "")
	keys := flag.Uint64("keys", 0, "")
	codec := flag.String("codec", "none", "")
	values := flag.String("values", "", "")
	warmUp := flag.Int("warm-up", 0, "")
	timeout := flag.Int("timeout", 0, "milliseconds for requests and connections")
	dialTimeout := flag.Int("dial-timeout", 0, "milliseconds for connections, instead of the value of -timeout")
	defaults := flag.Bool("defaults", false, "keep the default sizes of batches and buffers")
	batchBytes := flag.Int("batch-bytes", 1000000, "")
	flag.Parse()
	sickSet := map[int32]bool{}
	for _, x := range strings.Split(*sick, ",") {
		if v, err := strconv.Atoi(x); err == nil {
			sickSet[int32(v)] = true
		}
	}
	opts := security.Options()
	if *parts > 0 {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	if *timeout > 0 {
		limit := time.Duration(*timeout) * time.Millisecond
		opts = append(opts, kgo.ProduceRequestTimeout(limit/2), kgo.RequestTimeoutOverhead(limit/2), kgo.DialTimeout(limit), kgo.MetadataMinAge(250*time.Millisecond))
	}
	if *dialTimeout > 0 {
		opts = append(opts, kgo.DialTimeout(time.Duration(*dialTimeout)*time.Millisecond))
	}
	opts = append(opts, kgo.SeedBrokers(strings.Split(*boot, ",")...), kgo.DefaultProduceTopic(*topic), kgo.ProducerLinger(time.Duration(*linger)*time.Millisecond),
		kgo.ProducerBatchCompression(compression(*codec)))
	if !*defaults {
		opts = append(opts, kgo.MaxBufferedRecords(500000), kgo.ProducerBatchMaxBytes(int32(*batchBytes)))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		panic(err)
	}
	payload := make([]byte, *size)
	if *values != "" {
		if payload, err = os.ReadFile(*values); err != nil {
			panic(err)
		}
	}
	// The client calls one promise at a time, so these need no lock.
	var ok, bad int64
	var lat, slat histogram
	var now, start time.Time
	observe := func(d *delivery, err error) {
		if err != nil {
			bad++
			return
		}
		if *rate > 0 || ok%acksPerClockRead == 0 {
			now = time.Now()
		}
		ok++
		if *warmUp > 0 && d.sent.Sub(start) < time.Duration(*warmUp)*time.Second {
			return
		}
		latencies := &lat
		if len(sickSet) > 0 && sickSet[d.record.Partition] {
			latencies = &slat
		}
		latencies.add(max(0, now.Sub(d.sent).Microseconds()))
	}
	var deliveries sync.Pool
	deliveries.New = func() any {
		d := new(delivery)
		d.promise = func(_ *kgo.Record, err error) {
			observe(d, err)
			deliveries.Put(d)
		}
		return d
	}
	start = time.Now()
	c0, _ := cpu()
	ctx := context.Background()
	for i, at := 0, 0; i < *n; i, at = i+1, at+*size {
		if at+*size > len(payload) {
			at = 0
		}
		if *rate > 0 {
			time.Sleep(time.Duration(i*1000 / *rate)*time.Millisecond - time.Since(start))
		}
		d := deliveries.Get().(*delivery)
		d.sent = time.Now()
		d.record = kgo.Record{Timestamp: d.sent, Value: payload[at : at+*size]}
		r := &d.record
		if *parts > 0 {
			r.Partition = int32(i % *parts)
		}
		if *keys > 0 {
			r.Key = binary.BigEndian.AppendUint64(nil, uint64(i)*0x9e3779b97f4a7c15%*keys)
		}
		cl.Produce(ctx, r, d.promise)
	}
	cl.Flush(ctx)
	w := time.Since(start).Seconds()
	c1, rss := cpu()
	fmt.Printf("sick: max=%.2f ms\n", slat.millis(1))
	q := lat.millis
	fmt.Printf("{\"client\":\"franz-go\",\"records\":%d,\"size\":%d,\"ok\":%d,\"err\":%d,\"wall_s\":%.3f,\"rec_per_s\":%.0f,\"cpu_s\":%.3f,\"cpu_us_per_rec\":%.3f,\"p50_ms\":%.2f,\"p99_ms\":%.2f,\"p999_ms\":%.2f,\"max_ms\":%.2f,\"rss_mb\":%d}\n",
		*n, *size, ok, bad, w, float64(ok)/w, c1-c0, (c1-c0)*1e6/float64(ok), q(.5), q(.99), q(.999), q(1), rss)
}
