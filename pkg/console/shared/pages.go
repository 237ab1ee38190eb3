package shared

import (
	"context"
	"net/http"
	"time"

	"k8s.io/klog/v2"

	"github.com/fieldplane/fieldplane/pkg/console"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// recheckEvery is the time between two checks of a station that the cluster has refused, while a person uses its page.
const recheckEvery = 5 * time.Second

// serveLive serves the WebSocket of a page. The page belongs to a station, to a person who has logged in, or to both.
func (s *Server) serveLive(w http.ResponseWriter, r *http.Request) {
	// Serve takes the write lock at shutdown, to wait for all pages.
	s.serving.RLock()
	defer s.serving.RUnlock()
	station, person, refusal := s.admit(r)
	if refusal != "" {
		http.Error(w, refusal, http.StatusUnauthorized)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	if station != nil {
		s.pages.joinUntilDone(ctx, "station "+station.namespace+"/"+station.name, cancel)
		s.stationPages.joinUntilDone(ctx, station.namespace, cancel)
	} else {
		s.pages.joinUntilDone(ctx, "person "+person.name, cancel)
		// The browser has the token of a station, but the cluster has refused it. That can be temporary, so keep checking.
		if token := cookie(r, stationCookie); token != "" {
			go s.awaitStation(r.WithContext(ctx), token, cancel)
		}
	}
	if err := panics.Catch(func() error { return s.servePage(ctx, w, r, station, person) }); err != nil {
		klog.FromContext(ctx).Error(err, "A page has failed", "stack", panics.Stack(err))
	}
}

// joinUntilDone counts a page against the limit of its owner until ctx ends. If the owner exceeds the limit, the roster closes the oldest
// page by calling its endPage.
func (r *roster) joinUntilDone(ctx context.Context, owner string, endPage func()) {
	leave := r.join(owner, endPage)
	context.AfterFunc(ctx, leave)
}

// servePage gives a page its own connections to the cluster. One of station and person may be nil.
func (s *Server) servePage(ctx context.Context, w http.ResponseWriter, r *http.Request, station *acceptedStation, person *login) error {
	own, err := s.Cluster.newLink()
	if err != nil {
		return err
	}
	defer own.Close()
	var visit console.Visit
	if station != nil {
		visit.Station = &console.Visitor{Name: station.name}
		if visit.Station.Target, err = own.as(fixed(station.token), station.namespace); err != nil {
			return err
		}
	}
	if person != nil {
		visit.Login = person
		visit.Person = &console.Visitor{Name: person.name}
		if visit.Person.Target, err = own.as(person, s.Site); err != nil {
			return err
		}
	}
	s.replica.Serve(ctx, visit, w, r)
	return nil
}

// awaitStation ends a page when the cluster accepts its station again. The page then connects as that station.
func (s *Server) awaitStation(r *http.Request, token string, endPage func()) {
	for s.replica.Pause(r.Context(), recheckEvery) == nil {
		if station, _ := s.stationOf(r, token); station != nil {
			endPage()
		}
	}
}
