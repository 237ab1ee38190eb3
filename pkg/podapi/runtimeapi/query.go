package runtimeapi

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	// TrendInterval is the time that a TagInterval summarizes.
	TrendInterval = 10 * time.Second
	// MaxSince is the longest TagQuery.Since.
	MaxSince = time.Hour
	// MaxPatterns is the maximum number of patterns in a TagQuery. It is also the maximum number of tags in a response with trends.
	MaxPatterns = 64
	// maxPattern is the maximum length of a pattern. The names of a ControlModule and a tag have at most 253 characters each.
	maxPattern = 2*253 + 1
)

// TagQuery has the query parameters of a GET of TagsPath.
type TagQuery struct {
	// Since is the time for which a response has trends, or 0 for none.
	Since time.Duration
	// Tags has patterns for CONTROLMODULE/TAG, in which * matches any text. Without patterns, the response has all tags.
	Tags []string
	// Limit is the maximum number of tags in the response, or 0 for all. Continue is the TagList.Continue of the previous response.
	Limit    int
	Continue string
}

// ParseTagQuery checks the parameters of a URL. The error names the parameter and the rule.
func ParseTagQuery(parameters url.Values) (TagQuery, error) {
	query := TagQuery{Tags: parameters["tags"], Continue: parameters.Get("continue")}
	if limit := parameters.Get("limit"); limit != "" {
		var err error
		query.Limit, err = strconv.Atoi(limit)
		inRange := 0 <= query.Limit && query.Limit <= MaxListed
		if err != nil || !inRange {
			return query, fmt.Errorf("limit=%.20s: must be a number from 0 to %d", limit, MaxListed)
		}
	}
	if len(query.Continue) > maxPattern {
		return query, fmt.Errorf("continue=%.20s…: must be the field continue of the previous response", query.Continue)
	}
	since := parameters.Get("since")
	if since != "" {
		var err error
		if query.Since, err = time.ParseDuration(since); err != nil || query.Since <= 0 {
			return query, fmt.Errorf("since=%.20s: must be a time such as 10m", since)
		}
	}
	if query.Since > MaxSince {
		return query, fmt.Errorf("since=%.20s: must be at most 1h; older values belong to a historian", since)
	}
	return query, CheckPatterns(query.Tags)
}

// CheckPatterns checks the parameter tags of a user. The error names the parameter and the rule.
func CheckPatterns(tags []string) error {
	if len(tags) > MaxPatterns {
		return fmt.Errorf("tags: has %d patterns, but the maximum is %d; use * to match several tags", len(tags), MaxPatterns)
	}
	for _, pattern := range tags {
		if len(pattern) > maxPattern {
			return fmt.Errorf("tags=%.20s…: must have at most %d characters", pattern, maxPattern)
		}
		// Refuse repeated stars. They match nothing more, and hundreds of them would keep the runtime busy for seconds.
		if strings.Contains(pattern, "**") {
			return fmt.Errorf("tags=%.20s: must not have two * in a row; one * matches any text", pattern)
		}
	}
	return nil
}

// Encode returns the parameters for a URL, with a leading "?" unless there are none.
func (q TagQuery) Encode() string {
	values := url.Values{"tags": q.Tags}
	if q.Since > 0 {
		values.Set("since", q.Since.String())
	}
	if q.Limit > 0 {
		values.Set("limit", strconv.Itoa(q.Limit))
	}
	if q.Continue != "" {
		values.Set("continue", q.Continue)
	}
	if encoded := values.Encode(); encoded != "" {
		return "?" + encoded
	}
	return ""
}
