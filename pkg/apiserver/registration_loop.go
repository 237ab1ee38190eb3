package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
)

const (
	readyPollPeriod = 50 * time.Millisecond
	// republishPeriod is the time between two checks of the APIServices. If one was
	// deleted or has lost its caBundle, the next check repairs it.
	republishPeriod = 10 * time.Second
	// publishTimeout limits one check.
	publishTimeout = 30 * time.Second
)

// AddPublisher makes the server register itself with the aggregator when it is ready, and keep the registration up to date.
func (s *Server) AddPublisher(registration Registration) error {
	return s.Generic.AddPostStartHook("publish-to-aggregator", func(hook genericapiserver.PostStartHookContext) error {
		go s.publish(hook.Context, registration)
		return nil
	})
}

func (s *Server) publish(ctx context.Context, registration Registration) {
	ready, err := readyCheck(s.Loopback)
	if err != nil {
		klog.ErrorS(err, "Cannot check the server's own readiness")
		return
	}
	if err := wait.PollUntilContextCancel(ctx, readyPollPeriod, true, func(ctx context.Context) (bool, error) {
		return ready(ctx), nil
	}); err != nil {
		return
	}
	states := newAPIServiceStates()
	published := false
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, publishTimeout)
		defer cancel()
		if err := registration.sync(ctx, states); err != nil {
			klog.ErrorS(err, "Cannot register the API in the host cluster")
			return
		}
		if !published {
			published = true
			klog.InfoS("Ready and published to the aggregator")
		}
	}, republishPeriod)
}

// readyCheck returns a function that requests the server's own /readyz. It sends no
// credentials, because anonymous users may read it.
func readyCheck(loopback *rest.Config) (func(context.Context) bool, error) {
	config, err := rest.TLSConfigFor(loopback)
	if err != nil {
		return nil, fmt.Errorf("loopback: %w", err)
	}
	// Do not keep the connection, otherwise a stop would have to wait for it.
	client := &http.Client{
		Transport: &http.Transport{DialContext: loopback.Dial, TLSClientConfig: config, DisableKeepAlives: true}, Timeout: time.Second,
	}
	return func(ctx context.Context) bool {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, loopback.Host+"/readyz", nil)
		if err != nil {
			return false
		}
		response, err := client.Do(request)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	}, nil
}
