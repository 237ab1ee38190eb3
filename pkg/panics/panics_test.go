package panics

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func panicWithSecret() { panic("s3cret") }

func readBeyondEnd() { _ = strings.Fields("")[1] }

// Req: I-09, T-15
func TestErrorNamesFunctionWithoutValue(t *testing.T) {
	for name, call := range map[string]func(){"panicWithSecret": panicWithSecret, "readBeyondEnd": readBeyondEnd} {
		inGroup := func() {
			var g Group
			g.Go(call)
			g.Go(func() {})
			g.Wait()
		}
		for _, err := range []error{Try(call), Try(inGroup)} {
			if !Is(err) || err.Error() != "internal error in panics."+name || strings.Contains(Stack(err), "s3cret") {
				t.Errorf("%s: have %v\n%s", name, err, Stack(err))
			}
		}
	}
}

func TestCatchReturnsOrdinaryErrors(t *testing.T) {
	if err := Catch(func() error { return io.EOF }); !errors.Is(err, io.EOF) || Is(err) {
		t.Errorf("have %v", err)
	}
}
