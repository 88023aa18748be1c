// Eviction has the effect that memory pressure has on etcd's database.

package main

import (
	"bytes"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// process_madvise handles less than 2 GiB in one call.
const evictionStep = 256 << 20

// evict prints how many bytes of the file remain cached.
func evict(pid int, path string) {
	file := must(os.Open(path))
	start := mappedAt(pid, must(filepath.EvalSymlinks(path)))
	process := must(unix.PidfdOpen(pid, 0))
	// The kernel drops only pages that no process has mapped, so the process must give them up first.
	for offset := int64(0); offset < must(file.Stat()).Size(); offset += evictionStep {
		pages := unix.RemoteIovec{Base: start + uintptr(offset), Len: evictionStep}
		_, _, errno := unix.Syscall6(
			unix.SYS_PROCESS_MADVISE, uintptr(process), uintptr(unsafe.Pointer(&pages)), 1, unix.MADV_PAGEOUT, 0, 0)
		if errno != 0 {
			log.Fatal("process_madvise: ", errno)
		}
	}
	check(unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
	fmt.Println(cachedBytes(file))
}

func cachedBytes(file *os.File) int {
	mapping := must(unix.Mmap(int(file.Fd()), 0, int(must(file.Stat()).Size()), unix.PROT_READ, unix.MAP_SHARED))
	pages := make([]byte, len(mapping)/os.Getpagesize()+1)
	_, _, errno := unix.Syscall(
		unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapping[0])), uintptr(len(mapping)), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 {
		log.Fatal("mincore: ", errno)
	}
	return bytes.Count(pages, []byte{1}) * os.Getpagesize()
}

func mappedAt(pid int, path string) uintptr {
	for line := range strings.Lines(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))))) {
		if strings.HasSuffix(line, path+"\n") {
			start, _, _ := strings.Cut(line, "-")
			return uintptr(must(strconv.ParseUint(start, 16, 64)))
		}
	}
	log.Fatalf("process %d has not mapped %s", pid, path)
	return 0
}
