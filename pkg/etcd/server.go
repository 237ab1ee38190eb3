package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gofrs/flock"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/grpc"
	"k8s.io/klog/v2"
)

const (
	// DefaultQuotaBytes is the default maximum size of the store. It is the largest size
	// that etcd recommends.
	DefaultQuotaBytes = 8 << 30

	memberName = "fieldplane"

	// peerURL is a dummy address. A member must advertise one, but there are no peers,
	// so etcd does not listen for them.
	peerURL = "unix://no-peer"

	// streamGrace is how long Close waits for clients with open streams, for example
	// watches. etcd itself would wait 7 s, half of the time that the process has after
	// SIGTERM.
	streamGrace = time.Second
)

// Options are the options of the embedded store.
type Options struct {
	// DataDir is created if it does not exist. Only this user may have access to it.
	DataDir string
	// QuotaBytes is the maximum size of the store's file. 0 means DefaultQuotaBytes.
	QuotaBytes int64
}

// Server is a running embedded etcd.
type Server struct {
	etcd    *embed.Etcd
	grpc    atomic.Pointer[grpc.Server]
	lock    *flock.Flock
	sockets *socketDir
	quota   int64

	err chan error
	// closing is closed when Close begins. From then on, the end of etcd is expected and is not reported as an error.
	closing chan struct{}
	// closed is closed when etcd has stopped and the data directory is unlocked.
	closed chan struct{}
	once   sync.Once
	// unlockErr is the result of Close. It is set before closed is closed.
	unlockErr error
}

// Start starts an embedded etcd and returns when it is ready.
//
// ctx limits only the start. Start returns a *DataDirInUseError if another process
// uses the directory, and a *DamagedError if files of the store are missing or corrupt.
// If the disk is full, it returns a *DiskFullError, or logs one and ends the process.
// After the error of the context, etcd may still be starting. It
// is then stopped in the background, and the directory stays locked until then.
func Start(ctx context.Context, opts Options) (*Server, error) {
	return start(ctx, opts, func(*embed.Config) {})
}

// start is Start with a function that changes the configuration, for tests.
func start(ctx context.Context, opts Options, alter func(*embed.Config)) (_ *Server, err error) {
	defer func() {
		if isDiskFull(err) {
			err = &DiskFullError{DataDir: opts.DataDir, Cause: err}
		}
	}()
	opts.QuotaBytes = cmp.Or(opts.QuotaBytes, DefaultQuotaBytes)
	dir, err := prepareDataDir(opts.DataDir)
	if err != nil {
		return nil, err
	}
	lock, err := lockDataDir(dir)
	if err != nil {
		return nil, err
	}
	if err := checkNoInterruptedRestore(dir); err != nil {
		return nil, errors.Join(err, unlockDataDir(lock))
	}
	sockets, err := openSocketDir(dir)
	if err != nil {
		return nil, errors.Join(err, unlockDataDir(lock))
	}
	s := &Server{
		lock:    lock,
		sockets: sockets,
		quota:   opts.QuotaBytes,
		err:     make(chan error, 1),
		closing: make(chan struct{}),
		closed:  make(chan struct{}),
	}
	cfg := s.config(dir)
	alter(cfg)

	if err := s.launch(ctx, dir, cfg); err != nil {
		return nil, err
	}
	go s.watch()
	if err := s.finishStart(ctx, dir); err != nil {
		return nil, errors.Join(fmt.Errorf("start etcd in %s: %w", dir, err), s.closeNow())
	}
	return s, nil
}

// launch checks the files of the store, starts etcd and sets s.etcd. After an error, it releases the sockets and the lock.
func (s *Server) launch(ctx context.Context, dir string, cfg *embed.Config) error {
	// prepareStore and StartEtcd wait forever if another etcd has locked the database. Run them in a goroutine, so that a SIGTERM still
	// ends the process.
	type outcome struct {
		etcd *embed.Etcd
		err  error
	}
	started := make(chan outcome, 1)
	go func() {
		if err := prepareStore(dir); err != nil {
			started <- outcome{nil, err}
			return
		}
		e, err := embed.StartEtcd(cfg)
		started <- outcome{e, err}
	}()
	select {
	case <-ctx.Done():
		// The goroutine cannot be interrupted, and may still use the files. So clean up in the background, after it has ended.
		go func() {
			if o := <-started; o.etcd != nil {
				o.etcd.Close()
			}
			_ = s.releaseDataDir()
		}()
		return fmt.Errorf("start etcd in %s: %w", dir, context.Cause(ctx))
	case o := <-started:
		if o.err != nil {
			return errors.Join(fmt.Errorf("start etcd in %s: %w", dir, o.err), s.releaseDataDir())
		}
		s.etcd = o.etcd
	}
	return nil
}

// releaseDataDir releases the sockets and the lock.
func (s *Server) releaseDataDir() error {
	s.sockets.close()
	return unlockDataDir(s.lock)
}

// finishStart waits until the launched etcd is ready, and prepares the store for its first write.
func (s *Server) finishStart(ctx context.Context, dir string) error {
	select {
	case <-s.etcd.Server.ReadyNotify():
	case err := <-s.err:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	// Write the etcd member to the database now. After a crash, the next start would report a database without a member as damaged.
	s.etcd.Server.Backend().ForceCommit()
	if err := finishCreation(dir); err != nil {
		return err
	}
	return s.recoverSpace(ctx)
}

func (s *Server) config(dir string) *embed.Config {
	cfg := embed.NewConfig()
	cfg.Name = memberName
	cfg.Dir = dir
	cfg.ListenPeerUrls = nil
	cfg.AdvertisePeerUrls = []url.URL{{Scheme: "unix", Host: "no-peer"}}
	cfg.InitialCluster = memberName + "=" + peerURL
	cfg.ListenClientUrls = []url.URL{{Scheme: "unix", Path: s.sockets.join(clientSocket)}}
	cfg.AdvertiseClientUrls = cfg.ListenClientUrls
	cfg.ListenClientHttpUrls = []url.URL{{Scheme: "unix", Path: s.sockets.join(httpSocket)}}
	cfg.EnableGRPCGateway = false
	cfg.QuotaBackendBytes = s.quota
	// Take snapshots often, to limit memory: a start loads all writes since the last one, each up to 1.5 MiB. The default is 10,000.
	cfg.SnapshotCount = 200
	// Defragment at the start if that frees this much, because the file never shrinks while etcd runs, and is mapped into memory.
	cfg.BootstrapDefragThresholdMegabytes = 256
	// etcd keeps this number of recent writes in memory for members that lag behind. There are none, and each write may take a megabyte.
	cfg.SnapshotCatchUpEntries = 1
	// Slow down both timers from 100 ms, so that an idle server wakes less often. That delays no write: a write is durable as soon as it
	// is in the write-ahead log.
	cfg.TickMs = 200
	cfg.BackendBatchInterval = 250 * time.Millisecond
	// The API server compacts the store (--etcd-compaction-interval). A second
	// compaction would interrupt watches.
	cfg.AutoCompactionRetention = "0"
	// etcd must sync each write to the disk before it acknowledges it.
	cfg.UnsafeNoFsync = false
	// There is no authentication, because only this user can access the socket.
	cfg.AuthToken = ""
	cfg.ServiceRegister = func(server *grpc.Server) { s.grpc.Store(server) }
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(newLogger(klog.Background().WithName("etcd"), s.closing).WithOptions(
		zap.WithPanicHook(exitIfDiskFull{dataDir: dir, otherwise: zapcore.WriteThenPanic}),
		zap.WithFatalHook(exitIfDiskFull{dataDir: dir, otherwise: zapcore.WriteThenFatal}),
	))
	return cfg
}

// Endpoint returns the address for --etcd-servers and for clients in this process. If
// the path of the data directory is long, other processes cannot use the address.
func (s *Server) Endpoint() string { return "unix://" + s.sockets.join(clientSocket) }

// Err returns a channel that receives an error if etcd ends unexpectedly. The process
// must then end too, because it can no longer store anything. Close closes the channel
// without an error.
func (s *Server) Err() <-chan error { return s.err }

// watch sends an error to s.err if etcd ends unexpectedly. If etcd cannot write its
// log of transactions, it crashes the whole process itself.
func (s *Server) watch() {
	defer close(s.err)
	select {
	case <-s.closing:
	case err := <-s.etcd.Err():
		s.reportUnlessClosing(fmt.Errorf("embedded etcd stopped serving: %w", cmp.Or(err, errUnknownCause)))
	case <-s.etcd.Server.StopNotify():
		s.reportUnlessClosing(fmt.Errorf("embedded etcd stopped: %w", errUnknownCause))
	}
}

var errUnknownCause = errors.New("etcd returned no reason; see its log lines above")

func (s *Server) reportUnlessClosing(err error) {
	select {
	case <-s.closing:
	default:
		s.err <- err
	}
}

// Check returns an error while an alarm of etcd is raised.
func (s *Server) Check() error {
	for _, alarm := range s.etcd.Server.Alarms() {
		switch alarm.Alarm {
		case etcdserverpb.AlarmType_NOSPACE:
			return fmt.Errorf("the store has reached its quota of %d bytes and only accepts deletes: restart the server. "+
				"If the store is still full, restart it with a larger --embedded-etcd-quota-bytes", s.quota)
		case etcdserverpb.AlarmType_CORRUPT:
			return errors.New("the store is corrupt: stop the server and restore a snapshot")
		}
	}
	return nil
}

// Snapshot writes a snapshot of the store, followed by its SHA-256. Restore and
// `etcdutl snapshot restore` can read it.
func (s *Server) Snapshot(ctx context.Context, w io.Writer) error {
	client := v3client.New(s.etcd.Server)
	defer client.Close()
	return StreamFrom(client)(ctx, w)
}

// recoverSpace compacts and defragments the store if it has reached its quota, as the
// documentation of etcd recommends. It runs at the start, when no watch needs the
// history.
func (s *Server) recoverSpace(ctx context.Context) error {
	isFull := func(alarm *etcdserverpb.AlarmMember) bool { return alarm.Alarm == etcdserverpb.AlarmType_NOSPACE }
	if !slices.ContainsFunc(s.etcd.Server.Alarms(), isFull) {
		return nil
	}
	client := v3client.New(s.etcd.Server)
	defer client.Close()
	logger := klog.FromContext(ctx).WithName("etcd")

	// The key does not matter: the header of each response has the current revision.
	response, err := client.Get(ctx, "fieldplane-revision")
	if err != nil {
		return fmt.Errorf("recover space: %w", err)
	}
	if revision := response.Header.Revision; revision > s.etcd.Server.KV().FirstRev() {
		// Wait until the old revisions are removed, otherwise defragmentation does not
		// free their space.
		if _, err := client.Compact(ctx, revision, clientv3.WithCompactPhysical()); err != nil {
			return fmt.Errorf("recover space: compact at revision %d: %w", revision, err)
		}
	}
	if err := s.etcd.Server.Backend().Defrag(); err != nil {
		return fmt.Errorf("recover space: defragment: %w", err)
	}
	size := s.etcd.Server.Backend().Size()
	if size >= s.quota {
		logger.Info("The store is still full after compaction: restart with a larger --embedded-etcd-quota-bytes", "bytes", size,
			"quotaBytes", s.quota)
		return nil
	}
	if _, err := client.AlarmDisarm(ctx, &clientv3.AlarmMember{
		MemberID: uint64(s.etcd.Server.MemberID()), Alarm: etcdserverpb.AlarmType_NOSPACE,
	}); err != nil {
		return fmt.Errorf("recover space: disarm the alarm: %w", err)
	}
	logger.Info("The store had reached its quota and has space again", "bytes", size, "quotaBytes", s.quota)
	return nil
}

// Close stops etcd and unlocks the data directory. Call it last, because all later
// writes fail.
func (s *Server) Close(ctx context.Context) error {
	s.once.Do(func() {
		close(s.closing)
		go s.shutDown(ctx)
	})
	select {
	case <-s.closed:
		return s.unlockErr
	case <-ctx.Done():
		return fmt.Errorf("close etcd: %w", context.Cause(ctx))
	}
}

// shutDown does the work of Close. It has its own goroutine, so that Close can return when ctx ends even if etcd hangs.
func (s *Server) shutDown(ctx context.Context) {
	defer close(s.closed)
	// etcd.Close waits for open streams. Stop the gRPC server after streamGrace, which ends them.
	grace, cancel := context.WithTimeout(ctx, streamGrace)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		<-grace.Done()
		if server := s.grpc.Load(); server != nil {
			server.Stop()
		}
	}()
	s.etcd.Close()
	cancel()
	<-stopped
	s.unlockErr = s.releaseDataDir()
}

// closeNow closes the server after a failed start.
func (s *Server) closeNow() error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return s.Close(ctx)
}
