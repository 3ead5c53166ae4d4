package tracker

import "github.com/pinfold/pinfold/tracker/internal/quota"

// TrafficLimits are the traffic limits per day and month, and the hours for large
// downloads.
type TrafficLimits = quota.TrafficLimits

// ParseSchedule parses a schedule such as "22:00-07:00,12:00-13:30".
func ParseSchedule(s string) (quota.Schedule, error) { return quota.ParseSchedule(s) }
