// Package plugintest runs commands of the plugin against a fake server. Only tests import it.
//
// Session.Run records each command in the golden file of the test. In this transcript, "!" marks the standard error, "<" an answer of the
// user, and "|" a picture of a command that redraws the terminal.
package plugintest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/client-go/metadata"
	metadatafake "k8s.io/client-go/metadata/fake"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	physical "github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	talos "github.com/fieldplane/fieldplane/apis/talos/v1alpha1"
	"github.com/fieldplane/fieldplane/generated/clientset/versioned/fake"
	"github.com/fieldplane/fieldplane/pkg/cli/connection"
	"github.com/fieldplane/fieldplane/pkg/cli/terminal"
	"github.com/fieldplane/fieldplane/pkg/frontend"
	"github.com/fieldplane/fieldplane/pkg/talos/adoption"
	"github.com/fieldplane/fieldplane/pkg/testkit/golden"
	"github.com/fieldplane/fieldplane/pkg/testkit/kubekit/corefake"
)

// Session runs the plugin against a fake server without admission and resource versions.
type Session struct {
	root func(connection.Environment) *cobra.Command

	Client *fake.Clientset
	Core   *corefake.Clientset
	// Objects has the metadata of all kinds. It is empty by default.
	Objects    metadata.Interface
	Namespace  string
	Input      string
	NoTerminal bool
	// Draws is true if ErrOut is a terminal.
	Draws bool
	// Configuration is the response to talosmachines/config. Requests has the requests that the fake clientset does not know.
	Configuration    string
	ConfigurationErr error
	Requests         []string
	// Channels serves iomodules/channels.
	Channels func(physical.ChannelListOptions) (*physical.IOModuleChannels, error)
	// GenerateSecrets returns the same secrets each time by default, because new ones take a second.
	GenerateSecrets func(talosVersion string) ([]byte, error)
	// Running has the machines that adopt finds.
	Running []adoption.Machine
	// Steps run one after another, one at each pause of the plugin.
	Steps []func()
	// Display describes Out. The default is no terminal.
	Display terminal.Display
	// Streams are opened one after another by tags -w.
	Streams []func() (watch.Interface, error)
	Ticks   chan time.Time
	Clock   *clocktesting.FakePassiveClock
	// Interrupt acts like Ctrl-C. If Interrupted is set, it happens at the start.
	Interrupt   context.CancelFunc
	Interrupted bool
	ids         int
	// Usual has lines of Out that many tests share. A transcript shows only their number.
	Usual      string
	transcript *transcript
	args       []string

	Out, ErrOut string
	Code        int
	// Denied reports whether the user lacks a permission. By default the user has all permissions.
	Denied func(authorizationv1.ResourceAttributes) bool
	// Unregistered means that the cluster has no APIService of fieldplane.
	Unregistered bool
}

// Root returns a root command with the commands of one package.
func Root(commands func(connection.Environment) []*cobra.Command) func(connection.Environment) *cobra.Command {
	return func(env connection.Environment) *cobra.Command {
		root := connection.NewRootCommand(env)
		root.AddCommand(commands(env)...)
		return root
	}
}

// NewSession returns a session with a root command and these objects on the server.
func NewSession(root func(connection.Environment) *cobra.Command, objects ...runtime.Object) *Session {
	s := &Session{
		root:            root,
		Client:          fake.NewSimpleClientset(objects...),
		Core:            corefake.New(),
		Namespace:       "site-a",
		GenerateSecrets: func(string) ([]byte, error) { return Bundle() },
	}
	scheme := runtime.NewScheme()
	utilruntime.Must(metav1.AddMetaToScheme(scheme))
	s.Objects = metadatafake.NewSimpleMetadataClient(scheme)
	s.Display = terminal.Display{Size: func() (int, int) { return terminal.DefaultWidth, terminal.DefaultHeight }}
	s.Ticks = make(chan time.Time)
	s.Clock = clocktesting.NewFakePassiveClock(Now())
	s.Channels = func(physical.ChannelListOptions) (*physical.IOModuleChannels, error) {
		return &physical.IOModuleChannels{}, nil
	}
	// The fake clientset does not support requests that store nothing.
	s.Client.PrependReactor("create", "talosclusters", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetSubresource() == "discover", &talos.DiscoveryRequest{
			Status: talos.DiscoveryRequestStatus{RequestedAt: new(metav1.NewTime(Now()))},
		}, nil
	})
	s.Client.PrependReactor("create", "talosclusters", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetSubresource() == "backup", &talos.BackupRequest{Status: talos.BackupRequestStatus{RequestedAt: Ago(0)}}, nil
	})
	s.Client.PrependReactor("create", "talosclusters", handleAccess)
	s.Client.PrependReactor("create", "talosmachines", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetSubresource() == "reboot", &talos.RebootRequest{}, nil
	})
	s.Client.PrependReactor("create", "talosmachines", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return action.GetSubresource() == "consent", &talos.ConsentRequest{}, nil
	})
	s.Client.PrependReactor("update", "talosmachines", s.reviewApproval)
	s.Client.PrependReactor("create", "alarms", s.handleAlarm)
	s.Client.PrependReactor("create", "*", s.handleOverride)
	s.Core.PrependReactor("create", "serviceaccounts", func(action clienttesting.Action) (bool, runtime.Object, error) {
		issued := authenticationv1.TokenRequestStatus{Token: "TOKEN", ExpirationTimestamp: metav1.NewTime(Now().AddDate(1, 0, 0))}
		return action.GetSubresource() == "token", &authenticationv1.TokenRequest{Status: issued}, nil
	})
	// The fake clientset would store the object of a dry run.
	s.Core.PrependReactor("create", "rolebindings", func(action clienttesting.Action) (bool, runtime.Object, error) {
		return IsBindingCheck(action), nil, nil
	})
	// The fake clientset does not generate names. A scan ends at once.
	s.Client.PrependReactor("create", "devicescans", func(action clienttesting.Action) (bool, runtime.Object, error) {
		scan := action.(clienttesting.CreateAction).GetObject().(*physical.DeviceScan)
		scan.Name = scan.GenerateName + "x7k2p"
		scan.Status = Found()
		return false, nil, nil
	})
	return s
}

// Found is the status of a scan that has found a device of each protocol.
func Found() physical.DeviceScanStatus {
	return physical.DeviceScanStatus{
		Phase: physical.ScanComplete, Message: "Devices that responded: 5", Tried: 256, StartedAt: Ago(time.Minute), CompletedAt: Ago(0),
		Devices: []physical.FoundDevice{
			{
				Protocol: physical.ProtocolModbus,
				Endpoint: "tcp://192.0.2.7:502",
				UnitID:   ptr.To[int32](1),
				Profile:  "em-100",
				Identity: &physical.DeviceIdentity{Vendor: "Example", Product: "EM 100/A"},
			},
			{Protocol: physical.ProtocolModbus, Endpoint: "tcp://192.0.2.7:502", UnitID: ptr.To[int32](3)},
			{Protocol: physical.ProtocolModbus, Endpoint: "tcp://192.0.2.70:502", UnitID: ptr.To[int32](1), IOModule: "pump"},
			{
				Protocol: physical.ProtocolOPCUA,
				Endpoint: "opc.tcp://192.0.2.9:4840",
				Identity: &physical.DeviceIdentity{Product: "Press"},
				Security: []string{"Basic256/Sign", "Basic256Sha256/Sign", "Basic256Sha256/SignAndEncrypt", "None/None"},
			},
			{
				Protocol: physical.ProtocolEtherNetIP,
				Endpoint: "tcp://192.0.2.11:44818",
				Identity: &physical.DeviceIdentity{Product: "Drive"},
			},
		},
	}
}

// FoundProfile is the profile of the namespace that Found names.
func FoundProfile() *physical.DeviceProfile {
	return &physical.DeviceProfile{
		ObjectMeta: metav1.ObjectMeta{Namespace: "site-a", Name: "em-100"},
		Spec:       physical.DeviceProfileSpec{Protocol: physical.ProtocolModbus},
	}
}

// Run runs a command, and adds its transcript to the golden file of the test.
func (s *Session) Run(t *testing.T, args ...string) *Session {
	t.Helper()
	s.RunUnrecorded(args...).wantQuiet(t)
	golden.Record(t, s.transcript.format(args, s.Code, s.Usual))
	return s
}

// RunUnrecorded runs a command without a golden file. It is for output that varies, and for tests of a rule on many outputs.
func (s *Session) RunUnrecorded(args ...string) *Session {
	var out, errOut bytes.Buffer
	s.transcript = &transcript{}
	s.args = args
	s.Code = s.execute(&out, &errOut, args)
	s.Out = out.String()
	s.ErrOut = errOut.String()
	return s
}

func (s *Session) execute(out, errOut io.Writer, args []string) int {
	out = io.MultiWriter(out, s.transcript.stream(markOut))
	errOut = io.MultiWriter(errOut, s.transcript.stream(markErrOut))
	var in io.Reader = strings.NewReader(s.Input)
	if !s.NoTerminal {
		in = io.TeeReader(in, s.transcript.stream(markInput))
	}
	if s.Display.Draws {
		out = terminal.Folding(out, s.Display.Width)
		errOut = terminal.Folding(errOut, s.Display.Width)
	}
	flags := &connection.Flags{}
	cmd := s.root(connection.Environment{
		Terminal: terminal.Terminal{
			IOStreams:   genericiooptions.IOStreams{In: in, Out: out, ErrOut: errOut},
			Interactive: func() bool { return !s.NoTerminal },
			Draws:       func() bool { return s.Draws },
			Display:     func() terminal.Display { return s.Display },
			Interruptible: func(ctx context.Context) (context.Context, context.CancelFunc) {
				ctx, s.Interrupt = context.WithCancel(ctx)
				if s.Interrupted {
					s.Interrupt()
				}
				return ctx, s.Interrupt
			},
			Timers: frontend.Timers{
				Clock: s.Clock,
				Pause: func(ctx context.Context, duration time.Duration) error {
					s.Clock.SetTime(s.Clock.Now().Add(duration))
					if len(s.Steps) > 0 {
						s.Steps[0]()
						s.Steps = s.Steps[1:]
					}
					return ctx.Err()
				},
				Ticks: func(time.Duration) (<-chan time.Time, func()) { return s.Ticks, func() {} },
			},
		},
		Connect:          func() (frontend.Target, error) { return s.connect(cmp.Or(flags.Namespace(), s.Namespace)), nil },
		GenerateSecrets:  s.GenerateSecrets,
		ReadTalosCluster: func(context.Context, adoption.Source) ([]adoption.Machine, error) { return s.Running, nil },
		NewID:            func() string { s.ids++; return fmt.Sprintf("id-%d", s.ids) },
	})
	flags.Add(cmd.PersistentFlags())
	cmd.SetArgs(args)
	return terminal.Report(errOut, cmd.Execute())
}

// connect returns the fake server. It records the requests that the fake clientset does not know.
func (s *Session) connect(namespace string) frontend.Target {
	return frontend.Target{
		Client: s.Client, Secrets: s.Core.CoreV1(), ConfigMaps: s.Core.CoreV1(), Objects: s.Objects, Namespace: namespace,
		ServiceAccounts: s.Core.CoreV1(), RoleBindings: s.Core.RbacV1(),
		Live: frontend.Live{
			Allowed: func(_ context.Context, permission authorizationv1.ResourceAttributes) (bool, error) {
				return s.Denied == nil || !s.Denied(permission), nil
			},
		},
		ServerNamespace: func(context.Context) (string, error) {
			if s.Unregistered {
				return "", nil
			}
			return "fieldplane-system", nil
		},
		ReadConfiguration: func(_ context.Context, namespace, machine string, diff bool) ([]byte, error) {
			s.Requests = append(s.Requests, fmt.Sprintf("%s/%s diff=%v", namespace, machine, diff))
			return []byte(s.Configuration), s.ConfigurationErr
		},
		ReadChannels: func(
			_ context.Context, namespace, module string, options physical.ChannelListOptions,
		) (*physical.IOModuleChannels, error) {
			s.Requests = append(s.Requests, fmt.Sprintf("%s/%s %q", namespace, module, options.Continue))
			return s.Channels(options)
		},
		WatchTags: func(ctx context.Context, namespace, unit string, _ ...string) (watch.Interface, error) {
			s.Requests = append(s.Requests, namespace+"/"+unit)
			if len(s.Streams) == 0 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			next := s.Streams[0]
			s.Streams = s.Streams[1:]
			return next()
		},
	}
}

// Writes returns all write requests.
func (s *Session) Writes() []clienttesting.Action {
	return slices.DeleteFunc(append(s.Client.Actions(), s.Core.Actions()...), func(action clienttesting.Action) bool {
		reads := action.GetVerb() == "get" || action.GetVerb() == "list"
		asks := IsReview(action) || IsBindingCheck(action)
		return reads || asks
	})
}

// WantRefused expects an error and no write.
func (s *Session) WantRefused(t *testing.T) {
	t.Helper()
	assert.NotZero(t, s.Code, "exit code 0\n%s", s.Out)
	assert.Regexp(t, "^(Warning: .*\n)*error: ", s.ErrOut)
	assert.Empty(t, s.Writes())
}

// WantOK expects success, and a short result of a command that acts.
func (s *Session) WantOK(t *testing.T) *Session {
	t.Helper()
	require.Zero(t, s.Code, "exit code %d\n%s%s", s.Code, s.Out, s.ErrOut)
	s.wantQuiet(t)
	return s
}

// Fail makes requests fail.
func (s *Session) Fail(verb, resource string, err error) *Session {
	s.Client.PrependReactor(verb, resource, func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, err })
	return s
}

// Deny makes lists of a kind fail.
func (s *Session) Deny(resource string, err error) *Session { return s.Fail("list", resource, err) }

// IsBindingCheck reports whether an action asks, with a dry run, whether the user may create a RoleBinding.
func IsBindingCheck(action clienttesting.Action) bool {
	return action.Matches("create", "rolebindings") && len(action.(clienttesting.CreateActionImpl).CreateOptions.DryRun) > 0
}
