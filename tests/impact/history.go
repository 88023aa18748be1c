// The history records what the client has observed, and summarizes it.

package main

import (
	"log"
	"slices"
	"sync"
	"time"
)

const slowLatency = time.Second

type request struct {
	start, end time.Time
	isWrite    bool
	failed     bool
}

func (r request) latency() time.Duration {
	return r.end.Sub(r.start)
}

func (r request) isNoticed() bool {
	return r.failed || r.latency() > slowLatency
}

type history struct {
	mutex     sync.Mutex
	requests  []request
	term      uint64
	elections uint64
}

func (h *history) addRequest(done request) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	h.requests = append(h.requests, done)
}

func (h *history) addTerm(term uint64) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if h.term != 0 && term > h.term {
		log.Print("the raft leader changed")
		h.elections += term - h.term
	}
	h.term = max(h.term, term)
}

type summary struct {
	Requests  int    `json:"requests"`
	Failed    int    `json:"failed"`
	Slow      int    `json:"slow"`
	P99Ms     int64  `json:"p99_ms"`
	MaxMs     int64  `json:"max_ms"`
	OutageMs  int64  `json:"outage_ms"`
	Elections uint64 `json:"elections"`
}

func (h *history) summarize() summary {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	result := summary{Requests: len(h.requests), Elections: h.elections}
	var latencies []time.Duration
	for _, done := range h.requests {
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
	result.OutageMs = longestOutage(h.requests).Milliseconds()
	return result
}

// longestOutage returns the longest time in which no write succeeded. An outage that outlasts the run ends with the
// last request.
func longestOutage(requests []request) time.Duration {
	first := slices.MinFunc(requests, func(a, b request) int { return a.start.Compare(b.start) })
	last := slices.MaxFunc(requests, func(a, b request) int { return a.end.Compare(b.end) })
	bounds := []time.Time{first.start, last.end}
	for _, done := range requests {
		if done.isWrite && !done.failed {
			bounds = append(bounds, done.end)
		}
	}
	slices.SortFunc(bounds, time.Time.Compare)
	var longest time.Duration
	for index := 1; index < len(bounds); index++ {
		longest = max(longest, bounds[index].Sub(bounds[index-1]))
	}
	return longest
}
