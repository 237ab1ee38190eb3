package sqlstore

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Req: R-04
func TestEveryFormOfURLIsAccepted(t *testing.T) {
	// A password from the environment is not in the URL.
	t.Setenv("PGPASSWORD", "ambient")
	hosts := []string{
		"", "db", "db:5433", "db-1,db-2", "db-1:5433,db-2", "db-1,db-2:5433", "db-1:5433,db-2:5434", "db-1,,db-2",
		"[::1]", "[::1]:5432,[::2]:5432", "[::1],db:5433", "[fe80::1%25eth0]:5432", "%2Frun%2Fpostgresql%4017",
	}
	users := map[string]bool{
		"": false, "ada@": false, "ada:@": false, "ada%40plant%3A1@": false,
		"ada:hunter2@": true, ":hunter2@": true, "ada:a#b?c:d[e,f@": true, "ada:a%40b%2Fc@": true,
	}
	endings := map[string]bool{
		"": false, "/journal": false, "/a%40b%2Fc": false, "/journal?application_name=a:password@b": false, "?application_name=/a@b": false,
		"/journal?password=hunter2": true, "?sslmode=disable&sslpassword=hunter2": true, "/journal?pass%77ord=a;b": true,
		"/journal? password =hunter2": true, "/journal?application_name=a#b&password=hunter2": true,
	}
	for _, host := range hosts {
		for user, afterUser := range users {
			for ending, inQuery := range endings {
				address := "postgresql://" + user + host + ending
				assert.True(t, IsURL(address), address)
				assert.NoError(t, CheckURL(address), address)
				assert.Equal(t, afterUser || inQuery, HasPassword(address), address)
			}
		}
	}
}

// Req: R-04
func TestUnencodedPasswordIsRefusedAndNotShown(t *testing.T) {
	addresses := []string{"db?password=hunter2&user=ada@plant", "db?user=ada&password=a@hunter2", "db:5433?sslpassword=a@hunter2"}
	for _, password := range []string{
		"a@hunter2", "a@b,hunter2", "a@b:hunter2", "a@b/hunter2", "a@b?hunter2", "/hunter2", "12/hunter2", "12/%2Bhunter2", "a/hunter2",
		"%hunter2",
	} {
		for _, ending := range []string{"", "/journal", "?sslmode=disable"} {
			addresses = append(addresses, "ada:"+password+"@db"+ending)
		}
	}
	for _, address := range addresses {
		err := CheckURL("postgres://" + address)
		require.Error(t, err, address)
		assert.NotContains(t, err.Error(), "hunter2")
	}
}
