package main

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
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
	case "gzip":
		return kgo.GzipCompression()
	case "snappy":
		return kgo.SnappyCompression()
	case "lz4":
		return kgo.Lz4Compression()
	case "zstd":
		return kgo.ZstdCompression()
	}
	panic("no codec " + codec)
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
	opts = append(opts, kgo.SeedBrokers(strings.Split(*boot, ",")...), kgo.DefaultProduceTopic(*topic), kgo.ProducerLinger(time.Duration(*linger)*time.Millisecond),
		kgo.MaxBufferedRecords(500000), kgo.ProducerBatchCompression(compression(*codec)), kgo.ProducerBatchMaxBytes(1000000))
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		panic(err)
	}
	payload := make([]byte, *size)
	var ok, bad atomic.Int64
	lat := make([]int64, 0, *n)
	var slat []int64
	var mu sync.Mutex
	start := time.Now()
	c0, _ := cpu()
	ctx := context.Background()
	for i := 0; i < *n; i++ {
		if *rate > 0 {
			due := time.Duration(i) * time.Second / time.Duration(*rate)
			if e := time.Since(start); due > e+500*time.Microsecond {
				time.Sleep(due - e)
			}
		}
		s := time.Now()
		r := &kgo.Record{Value: payload}
		if *parts > 0 {
			r.Partition = int32(i % *parts)
		}
		if *keys > 0 {
			r.Key = binary.BigEndian.AppendUint64(nil, uint64(i)*0x9e3779b97f4a7c15%*keys)
		}
		cl.Produce(ctx, r, func(rr *kgo.Record, err error) {
			if err != nil {
				bad.Add(1)
				return
			}
			ok.Add(1)
			d := time.Since(s).Microseconds()
			mu.Lock()
			if sickSet[rr.Partition] {
				slat = append(slat, d)
			} else {
				lat = append(lat, d)
			}
			mu.Unlock()
		})
	}
	cl.Flush(ctx)
	w := time.Since(start).Seconds()
	c1, rss := cpu()
	sort.Slice(lat, func(i, j int) bool { return lat[i] < lat[j] })
	if len(slat) > 0 {
		sort.Slice(slat, func(i, j int) bool { return slat[i] < slat[j] })
		fmt.Printf("sick: n=%d p50=%.2f p99=%.2f max=%.2f ms\n", len(slat), float64(slat[len(slat)/2])/1e3, float64(slat[len(slat)*99/100])/1e3, float64(slat[len(slat)-1])/1e3)
	}
	q := func(p float64) float64 { return float64(lat[int(p*float64(len(lat)-1))]) / 1e3 }
	fmt.Printf("{\"client\":\"franz-go\",\"records\":%d,\"size\":%d,\"ok\":%d,\"err\":%d,\"wall_s\":%.3f,\"rec_per_s\":%.0f,\"cpu_s\":%.3f,\"cpu_us_per_rec\":%.3f,\"p50_ms\":%.2f,\"p99_ms\":%.2f,\"p999_ms\":%.2f,\"max_ms\":%.2f,\"rss_mb\":%d}\n",
		*n, *size, ok.Load(), bad.Load(), w, float64(ok.Load())/w, c1-c0, (c1-c0)*1e6/float64(ok.Load()), q(.5), q(.99), q(.999), q(1), rss)
}
