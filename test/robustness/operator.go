package robustness

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

const (
	// statusLag is how long the status may take to show a change of the plant.
	statusLag = 3 * time.Second
	// readingTime is how long an advice must stay until the operator follows it.
	readingTime = time.Second
	// handTime is longer than a Unit tolerates a missing value.
	handTime = 9 * time.Second
	// operateLimit is enough to empty the vessel, and for its interlock to clear.
	operateLimit = 15 * time.Second
	// The operator gives up after taskLimit, or after maxSteps requests.
	taskLimit = 3 * time.Minute
	maxSteps  = 15
)

// operator works with the only Unit of a plant. It knows no rule of the product, and does only what status.advice names.
type operator struct {
	*run
	unit scenario.Unit
	task history.Task
	// repairs end the current troubles.
	repairs      []func()
	beyondRepair bool
	// repairedAt is zero during a trouble.
	repairedAt time.Time
}

func (o *operator) status() v1alpha1.UnitStatus {
	for _, object := range o.currentObjects() {
		if unit, ok := object.(*v1alpha1.Unit); ok {
			return unit.Status
		}
	}
	return v1alpha1.UnitStatus{}
}

// pursue follows the advice, and reports whether it has led to the goal.
func (o *operator) pursue(ctx context.Context, goal history.Goal) bool {
	began := time.Now()
	o.task = history.Task{Goal: goal, Advised: true}
	sleep(ctx, statusLag-readingTime)
	eventually(ctx, taskLimit, func() bool {
		o.task.Reached = o.reached(ctx)
		if !o.task.Reached {
			o.followAdvice(ctx)
		}
		return o.task.Reached || len(o.task.Steps) >= maxSteps
	})
	o.task.Span = since(began)
	o.task.RepairedAt = o.repairedAt
	record(o.run, &o.history.Tasks, o.task)
	return o.task.Reached
}

func (o *operator) reached(ctx context.Context) bool {
	status := o.status()
	running := status.State == v1alpha1.UnitRunning
	manual := status.Run != nil && status.Run.Manual != nil
	switch o.task.Goal {
	case history.RunAgain:
		// A batch that has its amount completes at RESTART.
		completes := status.State == v1alpha1.UnitComplete && len(o.task.Steps) > 0
		automatic := running && !manual
		return automatic || completes
	case history.FinishBatch:
		return status.State == v1alpha1.UnitComplete
	case history.ReachIdle:
		return status.State == v1alpha1.UnitIdle
	default:
		canWrite := running && manual
		return canWrite && o.drainByHand(ctx)
	}
}

func (o *operator) drainByHand(ctx context.Context) bool {
	_ = o.write(ctx, o.unit.OpenDrain())
	sleep(ctx, handTime)
	return o.equipment.Now().Draining
}

// followAdvice does the next step, unless it changes while the operator reads it.
func (o *operator) followAdvice(ctx context.Context) {
	step := o.choose(o.status().Advice)
	if step.Action == "" || o.adviceChanges(ctx, step, readingTime) {
		return
	}
	o.follow(ctx, step)
}

func (o *operator) adviceChanges(ctx context.Context, from v1alpha1.AdviceStep, limit time.Duration) bool {
	return eventually(ctx, limit, func() bool { return history.DescribeStep(o.choose(o.status().Advice)) != history.DescribeStep(from) })
}

// choose returns the step of an advice that serves the goal.
func (o *operator) choose(advice *v1alpha1.UnitAdvice) v1alpha1.AdviceStep {
	if advice == nil || len(advice.Steps) == 0 {
		return v1alpha1.AdviceStep{}
	}
	if i := slices.IndexFunc(advice.Commands, beginsManualRun); i >= 0 && o.task.Goal == history.MoveByHand {
		return v1alpha1.AdviceStep{Action: v1alpha1.AdviceCommand, Command: advice.Commands[i].Command, Manual: true}
	}
	if o.canMend() {
		return advice.Steps[0]
	}
	impossible := o.beyondRepair && advice.Next().Action == v1alpha1.AdviceRepair
	if impossible && advice.Fallback != nil {
		return *advice.Fallback
	}
	return advice.Next()
}

func beginsManualRun(c v1alpha1.AvailableCommand) bool {
	starts := c.Command != v1alpha1.CommandReset && c.Manual
	return starts && !c.Override
}

func (o *operator) canMend() bool { return len(o.repairs) > 0 && !o.beyondRepair }

func (o *operator) follow(ctx context.Context, step v1alpha1.AdviceStep) {
	switch step.Action {
	case v1alpha1.AdviceWait:
		return
	case v1alpha1.AdviceCheck, v1alpha1.AdviceRepair:
		if o.canMend() {
			o.repair()
			sleep(ctx, statusLag)
		}
		return
	}
	began := time.Now()
	err := o.sendAdvised(ctx, step)
	o.task.Steps = append(o.task.Steps, history.Request[v1alpha1.AdviceStep]{Span: since(began), Event: step, Err: err})
	if step.Action != v1alpha1.AdviceOperate {
		o.adviceChanges(ctx, step, statusLag)
		return
	}
	if o.adviceChanges(ctx, step, operateLimit) {
		return
	}
	if advice := o.status().Advice; advice != nil && advice.Fallback != nil {
		o.follow(ctx, *advice.Fallback)
	}
}

func (o *operator) sendAdvised(ctx context.Context, step v1alpha1.AdviceStep) (err error) {
	unit := o.unit.Name
	service := history.Override{Type: v1alpha1.OverrideOutOfService, Unit: unit, Module: step.Object}
	switch step.Action {
	case v1alpha1.AdviceCommand:
		return o.postCommand(ctx, o.unit.Command(step))
	case v1alpha1.AdviceWrite:
		return o.write(ctx, history.Write{Unit: unit, Tag: v1alpha1.TagWrite{Tag: step.Object, Value: cmp.Or(step.Value, "40")}})
	case v1alpha1.AdviceBypass:
		return o.override(ctx, history.Override{Type: v1alpha1.OverrideBypass, Unit: unit, Subject: step.Object, For: time.Hour})
	case v1alpha1.AdviceOutOfService:
		return o.override(ctx, service.Lasting(time.Hour))
	case v1alpha1.AdviceReturnToService:
		return o.override(ctx, service)
	case v1alpha1.AdviceOperate:
		for _, tag := range step.Tags {
			err = errors.Join(err, o.write(ctx, history.Write{Unit: unit, Tag: v1alpha1.TagWrite{Tag: tag, Value: "true"}}))
		}
		return err
	default:
		return errors.New("the operator does not know this action")
	}
}
