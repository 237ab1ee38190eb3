package terminal

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	clocktesting "k8s.io/utils/clock/testing"
)

func TestProgressInLogIsSparse(t *testing.T) {
	var out strings.Builder
	clock := clocktesting.NewFakeClock(time.Now())
	progress := Progress{Out: &out, Clock: clock, Since: clock.Now()}
	progress.Show(0, 0, "cp-1")
	progress.Show(0, 0, "cp-2")
	for second := range 80 {
		progress.Show(0, 0, fmt.Sprint(min(second, 7), " tried"))
		clock.Step(time.Second)
	}
	assert.Equal(t, "0s  cp-1\n0s  cp-2\n0s  0 tried\n5s  5 tried\n10s  7 tried\n70s  7 tried\n", out.String())
}
