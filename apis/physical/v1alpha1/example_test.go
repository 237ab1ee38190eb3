package v1alpha1_test

import (
	"context"
	"fmt"
	"log"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/ptr"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
)

// Send HOLD to a Unit.
func Example_command() {
	client := newClient() // in your program: versioned.NewForConfig(restConfig)

	command := &v1alpha1.UnitCommand{Spec: v1alpha1.UnitCommandSpec{Command: v1alpha1.CommandHold, Reason: "leak at pump 3"}}
	result, err := client.PhysicalV1alpha1().Units("site-a").Command(context.Background(), "mixer", command, metav1.CreateOptions{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(result.Status.Record.Outcome, result.Status.State)
	// Output: Done Holding
}

// Watch the values of a Unit's tags.
func Example_watchTags() {
	client := newClient() // in your program: versioned.NewForConfig(restConfig)

	tags, err := client.PhysicalV1alpha1().Units("site-a").WatchTags(context.Background(), "mixer", metav1.ListOptions{})
	if err != nil {
		log.Fatal(err)
	}
	defer tags.Stop()
	for event := range tags.ResultChan() {
		changed, ok := event.Object.(*v1alpha1.UnitTags)
		if !ok {
			log.Fatalf("the watch ended: %v", event.Object)
		}
		for _, tag := range changed.Items {
			fmt.Println(tag.Tag, ptr.Deref(tag.Value, "no value"), tag.Quality)
		}
	}
	// Output:
	// drive/speed 1450 Good
	// drive/speed 1460 Good
}

// newClient returns a client whose server has the Unit mixer.
func newClient() versioned.Interface {
	client := fake.NewSimpleClientset()
	client.PrependReactor("create", "units/command", func(action clienttesting.Action) (bool, runtime.Object, error) {
		command := action.(clienttesting.CreateAction).GetObject().(*v1alpha1.UnitCommand)
		command.Status = v1alpha1.UnitCommandStatus{
			State: v1alpha1.UnitHolding, Record: &v1alpha1.UnitCommandRecord{Outcome: v1alpha1.CommandDone},
		}
		return true, command, nil
	})
	values := watch.NewFakeWithChanSize(2, false)
	speed := func(value string) *v1alpha1.UnitTags {
		return &v1alpha1.UnitTags{
			Items: []v1alpha1.TagValue{{Tag: "drive/speed", Value: new(value), Quality: v1alpha1.QualityGood}},
		}
	}
	values.Add(speed("1450"))
	values.Modify(speed("1460"))
	values.Stop()
	client.PrependWatchReactor("units/tags", clienttesting.DefaultWatchReactor(values, nil))
	return client
}
