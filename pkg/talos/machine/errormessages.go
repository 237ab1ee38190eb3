package machine

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"
)

// Talos has no codes for these responses, so only their strings identify them. No other file reads the errors of a node.
var (
	// notInstallable matches the response of a node that cannot install any Talos.
	notInstallable = regexp.MustCompile(`is not (installed|supported)`)
	// imageRefusal and etcdRefusal match refused upgrades. Their gRPC code is that of the cause, and can look like a broken connection.
	imageRefusal = regexp.MustCompile(`(?s)^error validating installer image "[^"]*": (.*)`)
	etcdRefusal  = regexp.MustCompile(`^(failed to create etcd client|failed to acquire upgrade mutex|error validating etcd)`)
	// onlyMember matches etcd's refusal to give up the leadership when it has no other member.
	onlyMember = regexp.MustCompile(`only one member$`)
	// pullNoise matches the parts of a message that surround the cause of a failed pull: quoted names, URLs, and the failed steps.
	pullNoise = regexp.MustCompile(`\d+ error\(s\) occurred:|failed to [a-z ]+("[^"]*")?: | ?"[^"]*"| ?\w+://\S+`)
	// serviceExit matches the end of a service's event: the exit code, and the quoted end of the log.
	serviceExit = regexp.MustCompile(`\b((?:exit code|exit status|signal:) \w+)(?: \(last log (".*")\))?`)
	// unknownFlag matches the refusal of a flag by etcd and by the Kubernetes components. Its group has the name without a value.
	unknownFlag = regexp.MustCompile(`(?m)(?:unknown flag: -|flag provided but not defined: )-([a-zA-Z0-9_.-]{1,64})$`)
	// diffStart matches the beginning of a diff of configurations.
	diffStart = regexp.MustCompile(`(?i)\bdiff:|(?m)^(--- |\+\+\+ |@@ )`)
)

// cannotInstall reports whether a node refuses all installations. An installer that still runs has the same code.
func cannotInstall(err error) bool {
	return client.StatusCode(err) == codes.FailedPrecondition && notInstallable.MatchString(client.Status(err).Message())
}

// etcdRefusesUpgrade reports whether a node refuses an upgrade because of its etcd.
func etcdRefusesUpgrade(err error) bool { return etcdRefusal.MatchString(client.Status(err).Message()) }

// isOnlyMember reports whether etcd has no other member that could lead.
func isOnlyMember(err error) bool { return onlyMember.MatchString(client.Status(err).Message()) }

// isMissingFile reports whether a node lacks a file or a directory.
func isMissingFile(err error) bool {
	return strings.Contains(client.Status(err).Message(), "no such file or directory")
}

// exitOf returns the exit code and the last line of the log in an event of a service, or "". The text is not scrubbed.
func exitOf(event string) string {
	match := serviceExit.FindStringSubmatch(event)
	if match == nil {
		return ""
	}
	exit, quotedLog := match[1], match[2]

	log, _ := strconv.Unquote(quotedLog) // The log is empty if the event has none.
	if strings.TrimSpace(log) == "" {
		return exit
	}

	return exit + ", last log: " + strings.TrimSpace(lastLine(log))
}

// unknownFlagIn returns the flag that a program refuses in its log, or "".
func unknownFlagIn(log string) string {
	match := unknownFlag.FindStringSubmatch(log)
	if match == nil {
		return ""
	}
	return "--" + match[1]
}

// installerProblem is why a node could not pull or start an installer image.
type installerProblem struct {
	missing, invalid bool
	// cause is not scrubbed.
	cause string
}

// installerProblemOf returns why a node refuses the installer image of an upgrade, or nil.
func installerProblemOf(err error) *installerProblem {
	match := imageRefusal.FindStringSubmatch(client.Status(err).Message())
	if match == nil {
		return nil
	}
	cause := match[1]
	return &installerProblem{
		missing: strings.Contains(cause, ": not found"),
		invalid: strings.Contains(cause, "invalid installer") || strings.Contains(cause, "/bin/installer"),
		cause:   withoutPullNoise(cause),
	}
}

// withoutPullNoise returns the cause in a node's message about a failed pull.
func withoutPullNoise(message string) string { return pullNoise.ReplaceAllString(message, "") }

// beforeDiff removes the diff of configurations from a node's message. It is too long for a message and contains secrets.
func beforeDiff(message string) string {
	if at := diffStart.FindStringIndex(message); at != nil {
		return message[:at[0]]
	}
	return message
}
