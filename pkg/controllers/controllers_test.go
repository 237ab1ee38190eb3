package controllers

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	kubeinformers "k8s.io/client-go/informers"
	"k8s.io/utils/clock"

	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/generated/informers"
	"github.com/fieldplane/fieldplane/pkg/controllers/failure"
	"github.com/fieldplane/fieldplane/pkg/plantconfig/sharedindex"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/hostfake"
)

// Req: I-09
func TestSixControllersSuperviseUnits(t *testing.T) {
	assert.Equal(t, []string{"controlmodule", "iomodule", "networkprobe", "runtimelink", "unit", "unitruntime"}, Names(Supervisor))
}

func TestAllControllersUseTheFrame(t *testing.T) {
	ownFrame := regexp.MustCompile(`workqueue\.New|AddEventHandler|watch\.Follow\(|NewTicker\(|\.Tick\(|wait\.(Until|Forever)`)
	var users []string
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "internal/") {
			return err
		}
		source, err := os.ReadFile(path)
		assert.Empty(t, ownFrame.FindString(string(source)), "%s: use the packages work and watch", path)
		if strings.Contains(string(source), "work.Run(") {
			users = append(users, filepath.Base(filepath.Dir(path)))
		}
		return err
	})
	require.NoError(t, err)
	assert.ElementsMatch(t, Names(Optional, Supervisor, Mandatory), users)
}

// A controller would wait forever for an informer that was not requested.
func TestAllInformersAreRequested(t *testing.T) {
	d := Dependencies{Client: fake.NewSimpleClientset(), Host: hostfake.New(), Clock: clock.RealClock{}}
	d.Informers = informers.NewSharedInformerFactory(d.Client, 0)
	index, err := sharedindex.New(d.Informers)
	require.NoError(t, err)
	d.Index = index
	d.HostInformers = kubeinformers.NewSharedInformerFactory(d.Host, 0)
	d.ProbeInformers = kubeinformers.NewSharedInformerFactory(d.Host, 0)
	d.RuntimeInformers = kubeinformers.NewSharedInformerFactory(d.Host, 0)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	startInformers := func() int {
		d.Informers.Start(t.Context().Done())
		count := len(d.Informers.WaitForCacheSync(ended.Done()))
		for _, factory := range []kubeinformers.SharedInformerFactory{d.HostInformers, d.ProbeInformers, d.RuntimeInformers} {
			factory.Start(t.Context().Done())
			count += len(factory.WaitForCacheSync(ended.Done()))
		}
		return count
	}
	d.RequestInformers()
	requested := startInformers()

	tracker := failure.NewTracker(failure.NewMetrics(prometheus.NewRegistry()))
	for name, controller := range New(d, tracker, Optional, Mandatory) {
		assert.NoError(t, controller.Run(ended), name)
	}

	assert.Equal(t, requested, startInformers())
}
