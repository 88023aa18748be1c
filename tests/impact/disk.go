// The disk is a file with the speed of a basic cloud volume. FUSE mounts it over the file that holds its data.

package main

import (
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

const (
	bytesPerSecond    = 125 << 20
	requestsPerSecond = 3000
	// An idle disk saves up this much time, which also makes up for sleeps that last too long.
	burst = 20 * time.Millisecond
)

type disk struct {
	fuse.RawFileSystem
	data       *os.File
	switchFile string

	mutex      sync.Mutex
	busyUntil  time.Time
	nextOffset int64
}

// serveDisk prints an empty line once the file is mounted, and returns when it has been unmounted.
func serveDisk(path, switchFile string) {
	// A real disk does not wait for a processor, so this session must rank above those of the machines. A kernel
	// without this file schedules by the nice value, which the losetup script sets.
	_ = os.WriteFile("/proc/self/autogroup", []byte("-20"), 0)
	root := &disk{
		RawFileSystem: fuse.NewDefaultRawFileSystem(),
		data:          must(os.OpenFile(path, os.O_RDWR, 0)),
		switchFile:    switchFile,
	}
	options := fuse.MountOptions{AllowOther: true, DirectMountStrict: true, DisableXAttrs: true, MaxWrite: 256 << 10}
	server := must(fuse.NewServer(root, path, &options))
	fmt.Println()
	server.Serve()
}

func (d *disk) throttle(size int, offset int64) {
	if !exists(d.switchFile) {
		return
	}
	d.mutex.Lock()
	defer d.mutex.Unlock()
	cost := time.Duration(size) * time.Second / bytesPerSecond
	// The kernel may split one request into adjacent pieces, which count as one request.
	if offset != d.nextOffset {
		cost = max(cost, time.Second/requestsPerSecond)
	}
	d.nextOffset = offset + int64(size)
	if earliest := time.Now().Add(-burst); d.busyUntil.Before(earliest) {
		d.busyUntil = earliest
	}
	d.busyUntil = d.busyUntil.Add(cost)
	time.Sleep(time.Until(d.busyUntil))
}

func (d *disk) GetAttr(_ <-chan struct{}, _ *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	var stat syscall.Stat_t
	err := syscall.Fstat(int(d.data.Fd()), &stat)
	out.FromStat(&stat)
	return fuse.ToStatus(err)
}

// Open turns off the page cache above this file, which would serve reads at full speed.
func (d *disk) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_DIRECT_IO
	return fuse.OK
}

func (d *disk) Read(_ <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	d.throttle(len(buffer), int64(in.Offset))
	count, err := syscall.Pread(int(d.data.Fd()), buffer, int64(in.Offset))
	return fuse.ReadResultData(buffer[:max(count, 0)]), fuse.ToStatus(err)
}

func (d *disk) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	d.throttle(len(data), int64(in.Offset))
	count, err := d.data.WriteAt(data, int64(in.Offset))
	return uint32(count), fuse.ToStatus(err)
}

// Fsync does not wait for the host's disk, because a cloud volume has stored every write that it has acknowledged.
func (d *disk) Fsync(<-chan struct{}, *fuse.FsyncIn) fuse.Status {
	return fuse.OK
}
