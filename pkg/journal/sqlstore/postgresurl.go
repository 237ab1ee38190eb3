package sqlstore

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// The URLs of PostgreSQL have their own syntax, such as a list of hosts. net/url refuses some, and splits others differently from pgx.

var (
	// passwordAfterUser matches "postgres://USER:PASSWORD@". The first "@" ends the password, unless a "/" comes before it.
	passwordAfterUser = regexp.MustCompile(`^[a-z]+://[^@/:]*:[^@/]+@`)
	// parameterName matches the names in a query, still percent-encoded.
	parameterName = regexp.MustCompile(`[?&]([^?&=]*)=`)
	// misplacedAt matches a URL in which pgx may take a part of a password for a name. The error of each connection would show it.
	misplacedAt = regexp.MustCompile(`^[a-z]+://(` + strings.Join([]string{
		`[^@/]*@[^/=]*@`,                   // in the host or in the name of a parameter
		`([^@/]*@)?[^/?]*/[^?]*@`,          // in the database name
		`[^@/]*[?&](ssl)?password=[^@/]*@`, // in a query that pgx takes for the user
	}, "|") + `)`)
)

// IsURL reports whether an address begins like the URL of a PostgreSQL database.
func IsURL(address string) bool {
	return strings.HasPrefix(address, "postgres://") || strings.HasPrefix(address, "postgresql://")
}

// HasPassword reports whether the text of a URL contains a password. The result of pgx cannot show that: it omits the password of the
// client's key, and adds passwords from the environment and from files.
func HasPassword(address string) bool {
	isPassword := func(match []string) bool {
		name, _ := url.PathUnescape(strings.TrimSpace(match[1]))
		return name == "password" || name == "sslpassword"
	}
	return passwordAfterUser.MatchString(address) || slices.ContainsFunc(parameterName.FindAllStringSubmatch(address, -1), isPassword)
}

// CheckURL returns an error if Open would refuse a URL. The error has no part of the URL.
func CheckURL(address string) error {
	_, err := parseURL(address)
	return err
}

func parseURL(address string) (*pgx.ConnConfig, error) {
	config, err := pgx.ParseConfig(address)
	if err != nil || address == "" {
		// Do not wrap the error, because it may contain the password.
		return nil, errors.New("the URL of the journal is invalid or names an unreadable file: use postgres://USER:PASSWORD@HOST/NAME")
	}
	if misplacedAt.MatchString(address) {
		return nil, errors.New(`the URL of the journal has a misplaced "@": in a password or a name, write "@" as %40 and "/" as %2F`)
	}
	return config, nil
}
