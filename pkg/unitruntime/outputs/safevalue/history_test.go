package safevalue

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/unitruntime/outputs/delivery"
)

// play records one event in each second, and compares one second after the last:
//
//	a  accepted write   r  refused write   n  write without a response   f  accepted refresh
//	s  safe value read  o  other value     x  failed read                c  reconnect          .  no event
func play(events string, in Inputs) Comparison {
	responses := map[rune]delivery.Response{'a': delivery.Accepted, 'r': delivery.Refused, 'n': delivery.NoResponse}
	readings := map[rune]Observation{'s': SafeValue, 'o': OtherValue, 'x': NoReading}
	in.Now = time.Unix(1e9, 0)
	in.MaxAge = 3 * time.Second
	var h History
	for _, event := range events {
		switch event {
		case 'a', 'r', 'n':
			h.RecordWrite(in.Now, responses[event], delivery.Problem{})
		case 's', 'o', 'x':
			h.RecordReading(in.Now, readings[event], "another value")
		case 'f':
			h.RecordRefresh(in.Now, delivery.Accepted)
		case 'c':
			h.RecordReconnect(in.Now, in.WriteOnce)
		}
		in.Now = in.Now.Add(time.Second)
	}
	in.AliveAt = in.Now
	return Compare(h, in)
}

// Req: S-13
func TestStateAndWriteAfterEachHistory(t *testing.T) {
	readable := Inputs{Readable: true}
	refreshed := Inputs{RefreshPeriod: time.Second}
	fault := delivery.Problem{Reason: "Fault"}
	for name, tc := range map[string]struct {
		events string
		in     Inputs
		state  State
		write  bool
	}{
		"not written":               {"s", readable, Pending, true},
		"not read yet":              {"a", readable, Pending, false},
		"read back":                 {"as", readable, Confirmed, false},
		"read before the rewrite":   {"asa", readable, Pending, false},
		"only the response is lost": {"ns", readable, Confirmed, false},
		"expired reading":           {"as...", readable, Unreachable, false},
		"refused":                   {"r", readable, Differs, true},
		"changed at the device":     {"aso", readable, Differs, true},
		"no rewrites left":          {"aoaoaoao", readable, Differs, false},
		"rewrites after reconnect":  {"aoaoaoaoc", readable, Differs, true},
		"never readable":            {"axx", readable, Sent, false},
		"write-only, reconnect":     {"ac", Inputs{}, Pending, true},
		"written once, reconnect":   {"ac", Inputs{WriteOnce: true}, Unreachable, false},
		"refreshed":                 {"afff", refreshed, Sent, false},
		"not refreshed":             {"a...", refreshed, Differs, false},
		"lost device":               {"as", Inputs{Readable: true, Lost: fault}, Unreachable, false},
		"halted device":             {"as", Inputs{Readable: true, Halted: fault}, Unreachable, false},
	} {
		result := play(tc.events, tc.in)
		assert.Equal(t, tc.state, result.State, name)
		assert.Equal(t, tc.write, result.Write, name)
	}
}
