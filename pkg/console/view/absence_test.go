package view

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/fieldplane/fieldplane/pkg/console/access"
	"github.com/fieldplane/fieldplane/pkg/console/snapshot"
)

// Req: U-02
func TestEmptyPagesClaimOnlyWhatIsKnown(t *testing.T) {
	kinds := []string{snapshot.ResourceUnits, snapshot.ResourceModules, snapshot.ResourceControlModules, snapshot.ResourceMachines}
	for name, test := range map[string]struct {
		user    access.User
		problem error
		want    string
	}{
		"empty":        {user: access.User{Readable: kinds}},
		"denied":       {user: access.User{Unreadable: kinds}, want: "are not known. You do not have permission to list them.$"},
		"not read yet": {user: access.User{Readable: kinds}, problem: snapshot.ErrNotReadYet, want: "are not known.$"},
		"unreachable":  {user: access.User{Readable: kinds}, problem: errors.New("connection refused"), want: "are not known.$"},
	} {
		t.Run(name, func(t *testing.T) {
			source := snapshot.NewSource("site-a")
			for _, kind := range kinds {
				source.SetProblem(kind, test.problem, now)
			}
			s := source.Snapshot(test.user)
			sentences := []string{
				plantHeadOf(s, alarmsOf(s), now).Empty, unitHeadOf(s, alarmsOf(s), "mixer", now).Missing, devicesHeadOf(s).Empty,
				Machines(s).Head.(MachinesHead).Unknown,
			}
			assert.Equal(t, test.want == "", devicesHeadOf(s).Unused == "no Unit")
			if test.want == "" {
				want := []string{"The site site-a has no Unit.", "There is no Unit mixer in site-a.", "This site has no IOModule.", ""}
				assert.Equal(t, want, sentences)
				return
			}
			for _, sentence := range sentences {
				assert.Regexp(t, test.want, sentence)
			}
		})
	}
}
