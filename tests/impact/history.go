// The history records what the client has observed, and summarizes it.

package main

import (
	"log"
	"slices"
	"sync"
	"time"
)

const (
	slowLatency = time.Second
	// The client learns of a new raft leader only from a later response.
	detectionDelay = 200 * time.Millisecond
)

type request struct {
	start, end time.Time
	failed     bool
}

func (r request) latency() time.Duration {
	return r.end.Sub(r.start)
}

func (r request) isNoticed() bool {
	return r.failed || r.latency() > slowLatency
}

// wasInterruptedAt is false for a request that was already slow at that moment, because it had another cause.
func (r request) wasInterruptedAt(moment time.Time) bool {
	wasInFlight := r.start.Before(moment) && r.end.Add(detectionDelay).After(moment)
	return wasInFlight && moment.Sub(r.start) <= slowLatency
}

type history struct {
	mutex    sync.Mutex
	requests []request
	// The moments at which a member closed its connection or the raft leader changed.
	interruptions []time.Time
	term          uint64
	elections     uint64
}

func (h *history) addRequest(done request) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.requests = append(h.requests, done)
}

func (h *history) addStop() {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	log.Print("a member closed its connection")
	h.interruptions = append(h.interruptions, time.Now())
}

func (h *history) addTerm(term uint64) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if h.term != 0 && term > h.term {
		log.Print("the raft leader changed")
		h.elections += term - h.term
		h.interruptions = append(h.interruptions, time.Now())
	}
	h.term = max(h.term, term)
}

type summary struct {
	Requests int `json:"requests"`
	// Requests that failed or were slow after an interruption. They count toward none of the figures below.
	Interrupted int    `json:"interrupted"`
	Failed      int    `json:"failed"`
	Slow        int    `json:"slow"`
	P99Ms       int64  `json:"p99_ms"`
	MaxMs       int64  `json:"max_ms"`
	Elections   uint64 `json:"elections"`
}

func (h *history) summarize() summary {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	result := summary{Requests: len(h.requests), Elections: h.elections}
	var latencies []time.Duration
	for _, done := range h.requests {
		if done.isNoticed() && slices.ContainsFunc(h.interruptions, done.wasInterruptedAt) {
			result.Interrupted++
			continue
		}
		if done.failed {
			result.Failed++
		}
		if done.latency() > slowLatency {
			result.Slow++
		}
		latencies = append(latencies, done.latency())
	}
	slices.Sort(latencies)
	result.P99Ms = latencies[len(latencies)*99/100].Milliseconds()
	result.MaxMs = slices.Max(latencies).Milliseconds()
	return result
}
