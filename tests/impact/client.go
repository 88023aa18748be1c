// The client behaves like an API server: it uses etcd's own library with all endpoints, keeps watches open, compacts
// the history, and has no short timeout.

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/connectivity"
)

const (
	requestInterval = time.Second / 400
	requestTimeout  = time.Minute
	loadTimeout     = 30 * time.Minute
	watches         = 6
	rewatchDelay    = time.Second
	loadKeys        = 100

	// Kubernetes compacts every five minutes, which is longer than most of the measured operations take.
	compactionInterval = 30 * time.Second
	compactionKey      = "compact_rev_key"

	fillWriters  = 32
	fillAttempts = 5
	// etcd keeps thousands of recent transactions in memory, so they must be small.
	pagesPerTxn = 8
	pagesPerMiB = 256
	// etcd fills a 4 KiB page to 90%, and stores the key and its revisions with each value.
	usablePageBytes  = 3680
	keyOverheadBytes = 90
)

func connect(endpoints string) *clientv3.Client {
	files := transport.TLSInfo{
		CertFile:      os.Getenv("ETCDCTL_CERT"),
		KeyFile:       os.Getenv("ETCDCTL_KEY"),
		TrustedCAFile: os.Getenv("ETCDCTL_CACERT"),
	}
	// The keepalive settings are those of kube-apiserver.
	return must(clientv3.New(clientv3.Config{
		Endpoints:            strings.Split(endpoints, ","),
		TLS:                  must(files.ClientConfig()),
		DialKeepAliveTime:    30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second,
	}))
}

// value returns data that compresses to a third of its size.
func value(size int) string {
	data := make([]byte, size)
	must(rand.Read(data[:size/3]))
	return string(data)
}

func send(client *clientv3.Client, op clientv3.Op) (clientv3.OpResponse, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return client.Do(ctx, op)
}

func fill(endpoints, prefix string, mib, keysPerPage int) {
	client := connect(endpoints)
	var writers sync.WaitGroup
	for writer := range fillWriters {
		writers.Go(func() {
			for txn := writer; txn < mib*pagesPerMiB/pagesPerTxn; txn += fillWriters {
				check(putValues(client, fmt.Sprintf("%s%d/", prefix, txn), keysPerPage))
			}
		})
	}
	writers.Wait()
}

func putValues(client *clientv3.Client, prefix string, keysPerPage int) (err error) {
	var puts []clientv3.Op
	for index := range pagesPerTxn * keysPerPage {
		puts = append(puts, clientv3.OpPut(fmt.Sprint(prefix, index), value(usablePageBytes/keysPerPage-keyOverheadBytes)))
	}
	for range fillAttempts {
		if _, err = send(client, clientv3.OpTxn(nil, puts, nil)); err == nil {
			return nil
		}
	}
	return err
}

// load prints an empty line once it is connected. Its requests do not wait for each other.
func load(endpoints, stopFile string) {
	client := connect(endpoints)
	var observed history
	for endpoint := range strings.SplitSeq(endpoints, ",") {
		member := connect(endpoint)
		must(send(member, clientv3.OpGet("/load/0")))
		go reportStops(member)
	}
	for index := range watches {
		go keepWatching(client, fmt.Sprint("/load/", index))
	}
	go compactPeriodically(client)
	fmt.Println()

	var pending sync.WaitGroup
	begun := time.Now()
	for number := 0; !exists(stopFile) && time.Since(begun) < loadTimeout; number++ {
		// Latency counts from the scheduled time, so that a stall of this process hides nothing.
		start := begun.Add(time.Duration(number) * requestInterval)
		time.Sleep(time.Until(start))
		pending.Go(func() { measure(client, number, start, &observed) })
	}
	pending.Wait()
	check(json.NewEncoder(os.Stdout).Encode(observed.summarize()))
}

// keepWatching opens its watch again after etcd has canceled it, as etcd does after a restore.
func keepWatching(client *clientv3.Client, key string) {
	watcher := clientv3.NewWatcher(client)
	for {
		for range watcher.Watch(context.Background(), key) {
		}
		time.Sleep(rewatchDelay)
	}
}

// compactPeriodically writes the compaction key in each interval, and discards the history before its previous write.
func compactPeriodically(client *clientv3.Client) {
	previous := must(send(client, clientv3.OpGet(compactionKey))).Get().Header.Revision
	for range time.Tick(compactionInterval) {
		response, err := send(client, clientv3.OpPut(compactionKey, fmt.Sprint(previous)))
		if err == nil {
			ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
			_, err = client.Compact(ctx, previous)
			cancel()
			previous = response.Put().Header.Revision
		}
		log.Printf("requested a compaction; error: %v", err)
	}
}

// measure sends one request. Writes and linearizable reads alternate.
func measure(client *clientv3.Client, number int, start time.Time, observed *history) {
	key := fmt.Sprint("/load/", number/2%loadKeys)
	op := clientv3.OpGet(key)
	if number%2 == 0 {
		op = clientv3.OpPut(key, value(500))
	}
	response, err := send(client, op)
	done := request{start: start, end: time.Now(), isWrite: op.IsPut(), failed: err != nil}
	if done.isNoticed() {
		log.Printf("a request took %v; error: %v", done.latency(), err)
	}
	observed.addRequest(done)
	if err == nil && op.IsPut() {
		observed.addTerm(response.Put().Header.RaftTerm)
	}
}

// reportStops logs each time that the member closes its connection.
func reportStops(member *clientv3.Client) {
	connection := member.ActiveConnection()
	for {
		connection.Connect()
		state := connection.GetState()
		connection.WaitForStateChange(context.Background(), state)
		if state == connectivity.Ready {
			log.Print("a member closed its connection")
		}
	}
}
