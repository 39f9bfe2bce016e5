package mclock

import "strake/internal/qos"

// SlowedRate returns the work a second that a flow may do under its ceiling, or 0 if it has none.
// That includes its reservations, because a ceiling does not count reserved work.
func (c *Core) SlowedRate(k Key) int64 {
	ceiling := c.ceilingOf(k)
	if ceiling == 0 {
		return 0
	}
	reserved := c.ParamsOf(k.tenantKey()).Reservation
	if k.Job != 0 {
		reserved = reserved.Plus(c.ParamsOf(k).Reservation)
	}
	return ceiling + qos.Work(reserved)
}
