// Command impact has the tools of the benchmark that measures what clients notice of maintenance.
//
//	impact fill ENDPOINTS PREFIX MIB N   writes this much data, with N keys in each page of the database
//	impact load ENDPOINTS STOP_FILE      sends requests until the file exists, and prints a summary
//	impact disk FILE SWITCH_FILE         limits the speed of FILE while SWITCH_FILE exists
//	impact evict PID FILE                removes a file that this process has mapped from the page cache
package main

import (
	"log"
	"os"
	"strconv"
)

func main() {
	args := os.Args[1:]
	switch {
	case len(args) == 5 && args[0] == "fill":
		fill(args[1], args[2], must(strconv.Atoi(args[3])), must(strconv.Atoi(args[4])))
	case len(args) == 3 && args[0] == "load":
		load(args[1], args[2])
	case len(args) == 3 && args[0] == "disk":
		serveDisk(args[1], args[2])
	case len(args) == 3 && args[0] == "evict":
		evict(must(strconv.Atoi(args[1])), args[2])
	default:
		log.Fatal("usage: impact fill|load|disk|evict ARGUMENT...")
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
