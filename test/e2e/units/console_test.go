//go:build extended

package units

import (
	"fmt"
	"net/url"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/fieldplane/fieldplane/apis/physical/v1alpha1"
	"github.com/fieldplane/fieldplane/apis/scalar"
	"github.com/fieldplane/fieldplane/pkg/testkit"
	"github.com/fieldplane/fieldplane/test/framework/browser"
	"github.com/fieldplane/fieldplane/test/framework/harness"
	"github.com/fieldplane/fieldplane/test/interop/faultproxy"
)

// kubeconfigThrough returns the administrator's kubeconfig with a proxy in front of the kube-apiserver.
func kubeconfigThrough(t *testing.T) (string, *faultproxy.Proxy) {
	t.Helper()
	config, err := clientcmd.LoadFromFile(env.Cluster.Kubeconfig())
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "kubeconfig")
	var proxy *faultproxy.Proxy
	for _, cluster := range config.Clusters {
		server, err := url.Parse(cluster.Server)
		require.NoError(t, err)
		proxy, err = faultproxy.New("127.0.0.1:0", server.Host)
		require.NoError(t, err)
		t.Cleanup(proxy.Close)
		cluster.Server = "https://" + proxy.Addr()
	}
	require.NoError(t, clientcmd.WriteToFile(*config, path))
	return path, proxy
}

// Req: U-01, U-03, U-04
func TestOperatorRunsUnitOnConsole(t *testing.T) {
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	setpoint := outputTag("speed", "pump", speed, "5")
	setpoint.Range = &v1alpha1.ValueRange{Low: new(0.0), High: new(1500.0)}
	setpoint.Alarm = &v1alpha1.TagAlarm{
		High: new(1000.0), Delay: &scalar.Duration{}, Priority: v1alpha1.AlarmMedium, Instruction: "Reduce the speed.",
	}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{KeyValues: []string{"mixing/speed"}}, readOnlyTag("temperature", "pump", temperature),
		setpoint)
	s.ready(t, "mixing")
	kubeconfig, proxy := kubeconfigThrough(t)
	browser.Run(t, "operator.mjs", browser.StartConsole(t, env.Plugin(t.Context(), s.name, "console", "--kubeconfig", kubeconfig)),
		map[string]func() error{
			"written": func() error {
				if value := d.Unit(1).Holding(speedRegister); value != 1200 {
					return fmt.Errorf("the device has %d", value)
				}
				return nil
			},
			"held": func() error {
				if hold := s.unit(t, "mixing").Status.Hold; hold == nil || hold.Cause() != v1alpha1.HoldCauseOperator {
					return fmt.Errorf("the hold is %+v", hold)
				}
				return nil
			},
			"fault": func() error {
				d.cut(t, "silent")
				harness.GetUntil(t, faultLimit+settleLimit, "mixing", s.units().Get, func(u *v1alpha1.Unit) string {
					if u.Status.State == v1alpha1.UnitRunning {
						return "is Running"
					}
					return ""
				})
				return nil
			},
			"repair":     func() error { d.heal(t); return nil },
			"disconnect": func() error { proxy.Blackhole(true); return nil },
			"connect":    func() error { proxy.Blackhole(false); return nil },
		})
}

// Req: U-01
func TestViewerIsOfferedNoAction(t *testing.T) {
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, readOnlyTag("temperature", "pump", temperature))
	viewer := s.viewer(t)
	browser.Run(t, "viewer.mjs", browser.StartConsole(t, env.Plugin(t.Context(), s.name, "console", "--as", viewer)), nil)
}

// viewer returns a new user who may see the site.
func (s site) viewer(t *testing.T) string {
	t.Helper()
	name := "viewer-of-" + s.name
	s.bind(t, name, "ClusterRole", "fieldplane-view")
	return name
}

func (s site) bind(t *testing.T, user, kind, role string) {
	t.Helper()
	_, err := env.Host().RbacV1().RoleBindings(s.name).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: user + "-" + role},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: kind, Name: role},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
}

// Req: U-01
func TestRoleForOneUnitGivesItsButtons(t *testing.T) {
	s := newSite(t)
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{})
	s.addUnit(t, "drying", v1alpha1.UnitSpec{})
	_, err := env.Host().RbacV1().Roles(s.name).Create(t.Context(),
		&rbacv1.Role{ObjectMeta: metav1.ObjectMeta{Name: "mixing-operator"}, Rules: []rbacv1.PolicyRule{
			{
				Verbs:         []string{"create", "start"},
				APIGroups:     []string{v1alpha1.GroupName},
				Resources:     []string{"units/command"},
				ResourceNames: []string{"mixing"},
			},
		}}, metav1.CreateOptions{})
	require.NoError(t, err)
	user := s.viewer(t)
	s.bind(t, user, "Role", "mixing-operator")
	browser.Run(t, "role-for-one-unit.mjs", browser.StartConsole(t, env.Plugin(t.Context(), s.name, "console", "--as", user)), nil)
}

// consoleOfOperator starts the console for a new user who has only the operator's role.
func (s site) consoleOfOperator(t *testing.T, user string) string {
	t.Helper()
	s.bind(t, user, "ClusterRole", "fieldplane-unit-operator")
	// The console asks again only after a minute, so the role must be in effect before it starts.
	harness.Within(settleLimit).Until(t, func() string {
		if output, err := env.Plugin(t.Context(), s.name, "alarm", "list", "--as", user).CombinedOutput(); err != nil {
			return string(output)
		}
		return ""
	})
	return browser.StartConsole(t, env.Plugin(t.Context(), s.name, "console", "--as", user))
}

// alarmingTag returns a tag that has an alarm as soon as its register is above 2000.
func alarmingTag(name string, register int, priority v1alpha1.AlarmPriority) v1alpha1.Tag {
	tag := readOnlyTag(name, "pump", fmt.Sprintf("holding:%d", register))
	tag.Alarm = &v1alpha1.TagAlarm{
		High:        new(2000.0),
		Delay:       &scalar.Duration{},
		Priority:    priority,
		Instruction: "Open the cooling valve.",
	}
	return tag
}

// setRegisters returns a step that sets the registers from an address.
func (d device) setRegisters(address uint16, values ...uint16) func() error {
	return func() error {
		d.Unit(1).SetHolding(address, values...)
		return nil
	}
}

// Req
func TestMorningShiftSeesTheNight(t *testing.T) {
	testkit.Nightly(t, "TestJournalReportsTheNightOfARun and test/e2e/console")
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	jacket := alarmingTag("temperature", 0, v1alpha1.AlarmMedium)
	jacket.Description = "Jacket of the tank"
	overfill := v1alpha1.Interlock{Name: "overfill", TagCondition: v1alpha1.TagCondition{Tag: "mixing/level", Above: new(2000.0)}}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{Description: "Mixer of line 1", Interlocks: []v1alpha1.Interlock{overfill}},
		jacket, readOnlyTag("level", "pump", "holding:1"), outputTag("speed", "pump", speed, "900"))
	s.ready(t, "mixing")
	browser.Run(t, "night.mjs", s.consoleOfOperator(t, "night"), map[string]func() error{
		"hot": d.setRegisters(0, 2100), "cool": d.setRegisters(0, 215),
		"overfill": d.setRegisters(1, 2100), "drain": d.setRegisters(1, 1480),
	})
	browser.Run(t, "morning.mjs", s.consoleOfOperator(t, "morning"), nil)
}

// Req: R-05
func TestTwoScreensAgreeInAFlood(t *testing.T) {
	s := newSite(t)
	d := newDevice(t, 1)
	s.addModule(t, "pump", d, 1)
	tags := []v1alpha1.Tag{alarmingTag("pressure", 1, v1alpha1.AlarmHigh)}
	for i := range 40 {
		tags = append(tags, alarmingTag(fmt.Sprintf("temperature-%02d", i), 0, v1alpha1.AlarmLow))
	}
	s.addUnit(t, "mixing", v1alpha1.UnitSpec{}, tags...)
	s.ready(t, "mixing")
	browser.Run(t, "flood.mjs", s.consoleOfOperator(t, "operator"), map[string]func() error{
		"flood": d.setRegisters(0, 2100), "pressure": d.setRegisters(1, 2100), "calm": d.setRegisters(0, 215, 1480),
	})
}
