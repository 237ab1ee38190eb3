package app

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/etcd"
	"github.com/fieldplane/fieldplane/pkg/journal"
	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
)

const (
	// storeReserveBytes is the free disk space that the journal leaves to the embedded etcd, in addition to space for defragmentation.
	storeReserveBytes = 512 << 20
	// journalStartTimeout limits one attempt to start the journal. It needs only etcd for that.
	journalStartTimeout = 5 * time.Second
)

// JournalOptions are the flags of the journal.
type JournalOptions struct {
	// URL, or the content of URLFile, selects the database. Without both, it is a file in the data directory.
	URL, URLFile string
	MaxAge       time.Duration
	MaxBytes     int64
}

func (o *JournalOptions) addDatabaseFlags(flags *pflag.FlagSet) {
	flags.StringVar(&o.URL, "journal-url", o.URL, "Journal database: postgres://USER@HOST/NAME without a password, or the "+
		"absolute path of a SQLite file. Default for the embedded etcd: a file in --data-dir.")
	flags.StringVar(&o.URLFile, "journal-url-file", o.URLFile,
		"File with the value of --journal-url. That URL may have a password. Each new connection reads it again.")
}

func (o *JournalOptions) addFlags(flags *pflag.FlagSet) {
	o.addDatabaseFlags(flags)
	flags.DurationVar(&o.MaxAge, "journal-max-age", o.MaxAge, "Retention period for journal records.")
	flags.Int64Var(&o.MaxBytes, "journal-max-bytes", o.MaxBytes,
		"Size limit of the journal. Above it, the namespace that uses most space loses its oldest records.")
}

func (o *JournalOptions) hasDatabase() bool { return o.URL != "" || o.URLFile != "" }

// validate returns all errors. dataDir is the directory of the embedded etcd, or "".
func (o *JournalOptions) validate(dataDir string) []error {
	var errs []error
	if _, err := o.database(dataDir); err != nil {
		errs = append(errs, err)
	}
	if o.MaxAge <= 0 {
		errs = append(errs, fmt.Errorf("--journal-max-age is %s; it must be positive", o.MaxAge))
	}
	if o.MaxBytes < sqlstore.MinBytes {
		errs = append(errs, fmt.Errorf("--journal-max-bytes is %d; it must be at least %d", o.MaxBytes, sqlstore.MinBytes))
	}
	return errs
}

// database returns the settings of the database. dataDir is the directory of the embedded etcd, or "". Errors have no part of the URL.
func (o *JournalOptions) database(dataDir string) (sqlstore.Options, error) {
	settings := sqlstore.Options{MaxAge: o.MaxAge, MaxBytes: o.MaxBytes}
	flag := "--journal-url"
	address := o.URL
	switch {
	case o.URL != "" && o.URLFile != "":
		return settings, errors.New("set only one of --journal-url and --journal-url-file")
	case o.URLFile != "":
		content, err := os.ReadFile(o.URLFile)
		if err != nil {
			return settings, fmt.Errorf("--journal-url-file: %w", err)
		}
		flag = "--journal-url-file"
		address = strings.TrimSpace(string(content))
	case o.URL == "" && dataDir == "":
		return settings, errors.New("with --etcd-servers, set --journal-url or --journal-url-file to a PostgreSQL database for the journal")
	case o.URL == "":
		settings.File = filepath.Join(dataDir, etcd.JournalDir, "journal.db")
		settings.SpareBytes = func() int64 { return spareBytes(dataDir) }
		return settings, nil
	}

	if filepath.IsAbs(address) {
		settings.File = address
		return settings, nil
	}
	if !sqlstore.IsURL(address) {
		return settings, fmt.Errorf("%s must have a URL such as postgres://USER@HOST/NAME, or the absolute path of a file", flag)
	}
	if o.URL != "" && sqlstore.HasPassword(address) {
		return settings, errors.New("--journal-url has a password, which other users could read: use --journal-url-file")
	}
	if err := sqlstore.CheckURL(address); err != nil {
		return settings, fmt.Errorf("%s: %w", flag, err)
	}
	settings.URL = address
	settings.URLFile = o.URLFile
	return settings, nil
}

// open returns the database without connecting to it.
func (o *JournalOptions) open(dataDir string) (*sqlstore.Store, error) {
	settings, err := o.database(dataDir)
	if err != nil {
		return nil, err
	}
	return sqlstore.Open(settings)
}

// spareBytes returns the free space that the embedded etcd does not need. To defragment, it copies its database.
func spareBytes(dataDir string) int64 {
	space := etcd.MeasureSpace(dataDir)
	return space.Free - space.Database - storeReserveBytes
}

// startJournal starts the journal, and returns the function that stores its last records. While etcd is unavailable, it keeps trying in the
// background.
func startJournal(ctx context.Context, records *journal.Journal) (stop func()) {
	try := func(ctx context.Context) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, journalStartTimeout)
		defer cancel()
		err := records.Start(ctx)
		if err != nil {
			klog.ErrorS(err, "The journal has not started yet. Records wait in memory")
		}
		return err == nil, nil
	}
	var trying sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	if started, _ := try(ctx); !started {
		trying.Go(func() { _ = wait.PollUntilContextCancel(ctx, journalStartTimeout, false, try) })
	}
	return func() {
		cancel()
		trying.Wait()
		if err := records.Stop(); err != nil {
			klog.ErrorS(err, "The journal has not stored all records")
		}
	}
}
