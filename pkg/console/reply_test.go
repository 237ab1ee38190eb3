package console

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/util/panics"
)

// Req: U-03
func TestReplyNamesTheOutcome(t *testing.T) {
	recorded := func(outcome physical.CommandOutcome) error {
		return errorOf(&physical.UnitCommand{Status: physical.UnitCommandStatus{Record: &physical.UnitCommandRecord{Outcome: outcome}}})
	}
	for name, test := range map[string]struct {
		err  error
		want Outcome
	}{
		"executed":      {recorded(physical.CommandDone), OutcomeDone},
		"stored":        {recorded(physical.CommandAccepted), OutcomeUnknown},
		"expired":       {recorded(physical.CommandExpired), OutcomeExpired},
		"superseded":    {recorded(physical.CommandSuperseded), OutcomeRefused},
		"conflict":      {apierrors.NewConflict(physical.Resource("units"), "oven", errors.New("not allowed")), OutcomeRefused},
		"failed read":   {context.DeadlineExceeded, OutcomeNotSent},
		"lost response": {frontend.WriteError(context.DeadlineExceeded), OutcomeUnknown},
		"bug":           {panics.Try(func() { panic("after the request") }), OutcomeUnknown},
	} {
		reply := replyOf(&Action{}, nil, test.err)
		assert.Equal(t, test.want, reply.Outcome, name)
		assert.Equal(t, test.want == OutcomeDone, reply.Error == "", name)
	}
}
