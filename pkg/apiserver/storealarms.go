package apiserver

import (
	"sync"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/isa18"
)

const (
	// maxLowDiskBytes limits the 15 % of a disk that count as little space. 15 % of a large disk last for years.
	maxLowDiskBytes = 2 << 30
	// diskDeadbandBytes keeps the alarm from chattering when etcd adds a file to its write-ahead log, and removes an old one.
	diskDeadbandBytes = 128 << 20
)

// StoreAlarms warns before the embedded store is full. A full store cannot take the Alarm either.
type StoreAlarms struct {
	// Measure returns the present space of the store.
	Measure    func() etcd.Space
	QuotaBytes int64

	mu        sync.Mutex
	diskIsLow bool
}

// problems returns the alarms about the store. a is nil with an external etcd. sites are the namespaces that have Units. They get the
// alarms too, because their operators would lose HOLD, and may have no access to the server's namespace.
func (a *StoreAlarms) problems(sites []string) (problems []isa18.Problem) {
	if a == nil {
		return nil
	}
	raise := func(reason, summary, instruction string) {
		problem := isa18.Problem{
			Reason: reason, Priority: v1alpha1.AlarmMedium, Summary: summary, Instruction: instruction,
			Details: "When it is full, the server stores no HOLD, STOP or ABORT, and raises no alarm.",
		}
		problems = append(problems, problem)
		problem.Instruction = "Tell the administrator now. " + instruction
		for _, site := range sites {
			problem.Namespace = site
			problems = append(problems, problem)
		}
	}
	space := a.Measure()
	if a.checkDisk(space) {
		raise(isa18.ReasonStoreDiskAlmostFull, "The server's disk is almost full",
			"Enlarge the server's volume, or delete other files on its disk.")
	}
	if space.Database > a.QuotaBytes/10*8 {
		raise(isa18.ReasonStoreAlmostFull, "The server's store is almost full",
			"Restart the server with a larger --embedded-etcd-quota-bytes, and delete objects that are not needed.")
	}
	return problems
}

// checkDisk reports whether the disk has little free space. The store needs room for a copy of its database, to defragment it.
func (a *StoreAlarms) checkDisk(space etcd.Space) bool {
	limit := max(etcd.MinFreeBytes+space.Database, min(space.Disk/100*15, maxLowDiskBytes))
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.diskIsLow {
		limit += diskDeadbandBytes
	}
	a.diskIsLow = space.Free < limit
	return a.diskIsLow
}
