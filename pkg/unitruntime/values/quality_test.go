package values

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/driver"
)

// Req: P-15
func TestQualityOf(t *testing.T) {
	const sensor = driver.StatusBadSensorFailure
	good := qualityInput{sampled: true, hasValue: true, period: time.Second}
	with := func(change func(*qualityInput)) qualityInput {
		s := good
		change(&s)
		return s
	}
	for _, c := range []struct {
		name  string
		input qualityInput
		want  driver.StatusCode
	}{
		{"a value that was just read", good, driver.StatusGood},
		{"OPC UA: good with bits that say more", with(func(s *qualityInput) { s.status = 0x00300480 }), 0x00300480},
		{"OPC UA: uncertain", with(func(s *qualityInput) { s.status = 0x40940000 }), 0x40940000},
		{"OPC UA: bad", with(func(s *qualityInput) { s.status = 0x80340000 }), 0x80340000},
		{"OPC UA: reserved severity", with(func(s *qualityInput) { s.status = 0xC0000000 }), 0xC0000000},
		{"link down", with(func(s *qualityInput) { s.down = true }), driver.StatusBadNoCommunication},
		{"link down after a sensor failure", with(func(s *qualityInput) {
			s.down = true
			s.status = sensor
		}), driver.StatusBadNoCommunication},
		{"link down before the first value", qualityInput{down: true, period: time.Second}, driver.StatusBadNoCommunication},
		{"not yet read", qualityInput{period: time.Second}, driver.StatusBadWaitingForInitialData},
		{"three periods old", with(func(s *qualityInput) {
			s.valueAge = 3 * time.Second
			s.responseAge = 3 * time.Second
		}), driver.StatusGood},
		{"older than three periods", with(func(s *qualityInput) {
			s.valueAge = 3*time.Second + 1
			s.responseAge = 3*time.Second + 1
		}), driver.StatusUncertainLastUsableValue},
		{"ten periods old", with(func(s *qualityInput) {
			s.valueAge = 10 * time.Second
			s.responseAge = 10 * time.Second
		}), driver.StatusUncertainLastUsableValue},
		{"older than ten periods", with(func(s *qualityInput) {
			s.valueAge = 10*time.Second + 1
			s.responseAge = 10*time.Second + 1
		}), driver.StatusBadNoCommunication},
		{"uncertain and older than three periods", with(func(s *qualityInput) {
			s.status = 0x40940000
			s.valueAge = 4 * time.Second
		}), driver.StatusUncertainLastUsableValue},
		{"sensor failure without a new response", with(func(s *qualityInput) {
			s.status = sensor
			s.responseAge = 11 * time.Second
		}), driver.StatusBadNoCommunication},
		{"a sensor's failure for longer than ten periods", with(func(s *qualityInput) {
			s.status = sensor
			s.valueAge = time.Hour
		}), sensor},
		{"a configuration error of the tag", with(func(s *qualityInput) { s.problem = "x" }), driver.StatusBadConfigurationError},
		{"configuration error and lost link", with(func(s *qualityInput) {
			s.problem = "x"
			s.down = true
		}), driver.StatusBadConfigurationError},
		{"write-only tag", qualityInput{writeOnly: true, period: time.Second}, driver.StatusBadNotReadable},
		{"busy, with an earlier value", with(func(s *qualityInput) { s.status = driver.StatusUncertainLastUsableValue }),
			driver.StatusUncertainLastUsableValue},
		{"busy for more than ten periods", with(func(s *qualityInput) {
			s.status = driver.StatusUncertainLastUsableValue
			s.valueAge = 11 * time.Second
		}), driver.StatusBadNoCommunication},
		{"busy before the first value", qualityInput{sampled: true, status: driver.StatusUncertainLastUsableValue, period: time.Second},
			driver.StatusBadWaitingForInitialData},
	} {
		t.Run(c.name, func(t *testing.T) {
			q := qualityOf(&c.input)
			status := q.status
			message := q.message(c.input.period)
			assert.Equal(t, c.want, status)
			if !status.Good() && message == "" && c.input.status == 0 && !c.input.down {
				t.Error("have no message, want one")
			}
		})
	}
}
