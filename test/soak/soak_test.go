//go:build robustness

package soak

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/journal/sqlstore"
	"github.com/fieldplane/fieldplane/test/framework/harness"
)

var duration = flag.Duration("duration", 2*time.Hour, "repeat the rounds for this time")

const (
	// period is the shortest time of a round. A steady pace keeps the history of the store at a steady size.
	period = 45 * time.Second
	// stepLimit limits each wait. Other tests check how fast the product is.
	stepLimit = 2 * time.Minute
)

var env *harness.Env

func TestMain(m *testing.M) {
	klog.SetLogger(logr.Discard())
	options := harness.Options{ServerArgs: []string{"--profiling", fmt.Sprint("--journal-max-bytes=", sqlstore.MinBytes)}}
	os.Exit(harness.Run(m, options, func(started *harness.Env) { env = started }))
}

func TestMemoryAndStoresStopGrowing(t *testing.T) {
	fillJournal(t)
	fillAuthorizationCache(t)
	site := startSite(t)
	measured := measurements{}
	pace := time.NewTicker(period)
	defer pace.Stop()
	end := time.Now().Add(*duration)
	rounds := 0
	for ; time.Now().Before(end); rounds++ {
		if !t.Run(fmt.Sprint("round-", rounds), func(t *testing.T) { site.runRound(t, rounds) }) {
			break
		}
		<-pace.C
		measured.sample(t, site.namespace)
	}
	measured.judge(t, rounds)
}
