package connection

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var wholeDays = regexp.MustCompile(`^\d{1,4}d`)

// ParseDuration is time.ParseDuration with whole days at the beginning, as in 2d or 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	duration, err := time.ParseDuration(wholeDays.ReplaceAllStringFunc(text, func(days string) string {
		count, _ := strconv.Atoi(days[:len(days)-1]) // The pattern allows only digits.
		return strconv.Itoa(24*count) + "h"
	}))
	switch {
	case err == nil:
		return duration, nil
	case strings.ContainsFunc(text, unicode.IsSpace):
		return 0, errors.New("a duration has no spaces; write it like 1h30m")
	case strings.Contains(text, ","):
		return 0, errors.New("a duration has no comma; write it like 1.5h or 1h30m")
	default:
		return 0, errors.New("each number needs the unit ms, s, m, h or d (whole days); write it like 90s, 1h30m or 2d")
	}
}

// AcceptDays lets all duration flags of a command and its subcommands take days.
func AcceptDays(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if flag.Value.Type() == "duration" {
			flag.Value = durationWithDays{flag.Value}
		}
		if flag.DefValue == "0s" {
			// Keep "(default 0s)" out of the help. pflag hides "0s" only for its own duration type, but hides "0" for any type.
			flag.DefValue = "0"
		}
	})
	for _, child := range cmd.Commands() {
		AcceptDays(child)
	}
}

type durationWithDays struct{ pflag.Value }

func (d durationWithDays) Set(text string) error {
	duration, err := ParseDuration(text)
	if err != nil {
		return err
	}
	return d.Value.Set(duration.String())
}
