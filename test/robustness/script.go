package robustness

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/test/robustness/equipment"
	"github.com/fieldplane/fieldplane/test/robustness/history"
	"github.com/fieldplane/fieldplane/test/robustness/scenario"
)

// waitLimit is longer than a batch, and than any sequence.
const waitLimit = time.Minute

// playScript executes the items of a script in order. It ends at the first goal that the operator misses.
func (r *run) playScript(ctx context.Context, script []any) {
	o := &operator{run: r, unit: r.plant.Units[0], repairedAt: time.Now()}
	defer o.repair()
	for _, item := range script {
		if !o.perform(ctx, item) {
			return
		}
	}
}

// perform reports whether the script can continue.
func (o *operator) perform(ctx context.Context, item any) bool {
	switch item := item.(type) {
	case history.Goal:
		return o.pursue(ctx, item)
	case v1alpha1.UnitState:
		return o.await(ctx, history.Goal(item), func() bool { return o.status().State == item })
	case scenario.Dosed:
		return o.await(ctx, history.Goal(fmt.Sprint(item, " l")), func() bool { return o.equipment.Now().Dosed >= float64(item) })
	case time.Duration:
		sleep(ctx, item)
	case scenario.Trouble:
		o.suffer(ctx, item)
	case scenario.Repair:
		o.repair()
	case []scenario.Step:
		o.play(ctx, item)
	case scenario.Step:
		o.play(ctx, []scenario.Step{item})
	default:
		o.play(ctx, []scenario.Step{{Event: item}})
	}
	return ctx.Err() == nil
}

// await waits for something that needs no command.
func (o *operator) await(ctx context.Context, goal history.Goal, reached func() bool) bool {
	began := time.Now()
	task := history.Task{Goal: goal, Reached: eventually(ctx, waitLimit, reached)}
	task.Span = since(began)
	record(o.run, &o.history.Tasks, task)
	return task.Reached
}

// suffer begins a trouble, which lasts until repair.
func (o *operator) suffer(ctx context.Context, trouble scenario.Trouble) {
	ctx, end := context.WithCancel(ctx)
	var lasting sync.WaitGroup
	lasting.Go(func() { o.play(ctx, []scenario.Step{{Event: trouble.Event, For: time.Hour}}) })
	o.repairs = append(o.repairs, end, lasting.Wait)
	o.beyondRepair = trouble.BeyondRepair
	o.repairedAt = time.Time{}
}

func (o *operator) repair() {
	for _, repair := range o.repairs {
		repair()
	}
	o.repairs = nil
	o.beyondRepair = false
	o.repairedAt = time.Now()
}

// eventually reports whether a condition becomes true within a time.
func eventually(ctx context.Context, limit time.Duration, condition func() bool) bool {
	for began := time.Now(); !condition(); {
		if time.Since(began) >= limit || !sleep(ctx, equipment.Scan) {
			return false
		}
	}
	return true
}
