package podspec

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// SizeAnnotation has the name of the pod's Size.
	SizeAnnotation = "fieldplane.dev/size"
	// WantedSizeAnnotation has the name of a larger Size for which no node had capacity when the pod was created.
	WantedSizeAnnotation = "fieldplane.dev/wanted-size"
)

// Size is a class of requests. A larger Size requests more CPU and more memory. A pod keeps the size with which it was created.
type Size int

// Smallest is the size of a pod without a Load.
const Smallest Size = 0

const (
	kib = 1 << 10
	mib = 1 << 20
)

type class struct {
	name     string
	milliCPU int64
	memory   int64
}

// classes has a row for each Size. The last one requests all the memory that a runtime may use.
var classes = []class{
	{"xs", 25, 64 * mib},
	{"s", 50, 128 * mib},
	{"m", 125, 192 * mib},
	{"l", 250, 256 * mib},
	{"xl", 500, 512 * mib},
	{"xxl", 1000, 1024 * mib},
}

// String returns the name of the size.
func (s Size) String() string { return classes[s].name }

// MilliCPU returns the request in thousandths of a core.
func (s Size) MilliCPU() int64 { return classes[s].milliCPU }

// Memory returns the request in bytes.
func (s Size) Memory() int64 { return classes[s].memory }

// SizeOf returns the size of a pod. It reads the annotation, because admission in the host cluster may change the requests.
func SizeOf(pod *corev1.Pod) Size { return sizeNamed(pod.Annotations[SizeAnnotation]) }

// WantedSizeOf returns the size that the load of a pod needed when the pod was created.
func WantedSizeOf(pod *corev1.Pod) Size {
	return max(SizeOf(pod), sizeNamed(pod.Annotations[WantedSizeAnnotation]))
}

func sizeNamed(name string) Size {
	for size, c := range classes {
		if c.name == name {
			return Size(size)
		}
	}
	return Smallest
}

// Load is the work that a config gives to a probe or a runtime.
type Load struct {
	Devices int
	// Channels are the declared channels that a probe lists. Tags are the tags of a runtime.
	Channels, Tags int
	// ReadsPerSecond counts the checks of a probe, or the reads of all tags of one device and one period.
	ReadsPerSecond float64
	// ValueTime is the CPU time for the values that are read in one second.
	ValueTime time.Duration
	// ConfigBytes is the size of the uncompressed config file.
	ConfigBytes int
	// QueueBytes is the size of the queue for MQTT. It is 0 if the runtime does not publish.
	QueueBytes int64
}

// The costs are measured, and rounded up. BenchmarkLongSizes compares the memory with that of real processes.
const (
	baseMilliCPU = 9
	readMilliCPU = 0.2
	// deviceMilliCPU is the cost of waking the process up for one device. Only the first wakingDevices devices count, because with more of
	// them the process is often awake already.
	deviceMilliCPU = 0.25
	wakingDevices  = 100
	// consumerShare is the fraction of Load.ValueTime that each consumer of the values adds: a watching client, or MQTT.
	consumerShare = 0.5

	baseMemory    = 28 * mib
	deviceMemory  = 100 * kib
	channelMemory = 256
	// tagMemory and configFactor include a reload, which needs the previous config and the new one.
	tagMemory    = 3 * kib
	configFactor = 30
	// Clients can ask for the trend of any tag, up to maxTrends.
	trendMemory = 20 * kib
	maxTrends   = 1300
	// queueFactor includes the garbage that the collector allows beside each byte in use.
	queueFactor = 1.75
)

// MilliCPU estimates the thousandths of a core that the load needs, with a watch of all values.
func (l Load) MilliCPU() float64 {
	// Each value costs its own time, a share for one watching client, and another share if it is published with MQTT.
	share := 1 + consumerShare
	if l.QueueBytes > 0 {
		share += consumerShare
	}
	const milliCPUPerCore = 1000
	devices := deviceMilliCPU * float64(min(l.Devices, wakingDevices))
	return baseMilliCPU + devices + readMilliCPU*l.ReadsPerSecond + share*milliCPUPerCore*l.ValueTime.Seconds()
}

// Memory estimates the peak of the resident memory in bytes.
func (l Load) Memory() float64 {
	devices := deviceMemory*float64(l.Devices) + channelMemory*float64(l.Channels)
	tags := tagMemory*float64(l.Tags) + trendMemory*float64(min(l.Tags, maxTrends))
	return baseMemory + devices + tags + configFactor*float64(l.ConfigBytes) + queueFactor*float64(l.QueueBytes)
}

// Size returns the smallest size that covers the load, or else the largest one.
func (l Load) Size() Size {
	for size, c := range classes {
		if l.MilliCPU() <= float64(c.milliCPU) && l.Memory() <= float64(c.memory) {
			return Size(size)
		}
	}
	return Size(len(classes) - 1)
}

// SetSize gives a pod from Build another size. It leaves the hash of the spec unchanged, because a different hash would replace the
// running pod even if that pod is large enough.
func SetSize(pod *corev1.Pod, template corev1.PodTemplateSpec, size Size) {
	pod.Spec.Containers[0].Resources.Requests = requests(pod, template, size)
	limitCores(&pod.Spec.Containers[0])
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, SizeAnnotation, size.String())
}

// limitCores lets a container with a small CPU request use only one core at a time. With more, Go wakes several threads for each bit of
// work, which takes a sixth of its CPU time. Unlike a CPU limit, this never pauses the process.
func limitCores(container *corev1.Container) {
	const smallMilliCPU = 50
	oneCore := corev1.EnvVar{Name: "GOMAXPROCS", Value: "1"}
	container.Env = slices.DeleteFunc(container.Env, func(variable corev1.EnvVar) bool { return variable == oneCore })
	if container.Resources.Requests.Cpu().MilliValue() <= smallMilliCPU {
		container.Env = append(container.Env, oneCore)
	}
}

// SameRequests reports whether a pod from Build would have its requests also in another size, for example because the template sets them.
func SameRequests(pod *corev1.Pod, template corev1.PodTemplateSpec, size Size) bool {
	return equality.Semantic.DeepEqual(pod.Spec.Containers[0].Resources.Requests, requests(pod, template, size))
}

// DescribeSize returns the size and the requests of a pod, as in "size s (50m CPU, 128Mi memory)".
func DescribeSize(pod *corev1.Pod) string {
	requested := pod.Spec.Containers[0].Resources.Requests
	return fmt.Sprintf("size %s (%s CPU, %s memory)", SizeOf(pod), requested.Cpu(), requested.Memory())
}

// requests returns the requests of a size within the limits of a pod. The administrator's requests take precedence.
func requests(pod *corev1.Pod, template corev1.PodTemplateSpec, size Size) corev1.ResourceList {
	container := &pod.Spec.Containers[0]
	list := corev1.ResourceList{
		corev1.ResourceCPU:    *resource.NewMilliQuantity(size.MilliCPU(), resource.DecimalSI),
		corev1.ResourceMemory: *resource.NewQuantity(size.Memory(), resource.BinarySI),
	}
	for name, request := range list {
		if limit, limited := container.Resources.Limits[name]; limited && limit.Cmp(request) < 0 {
			list[name] = limit
		}
	}
	for _, settings := range template.Spec.Containers {
		if settings.Name == container.Name {
			list = merge(list, settings.Resources.Requests)
		}
	}
	return list
}
