package mclock

import "strake/internal/qos"

// SlowedRate returns the work a second that a flow may read or write under its ceiling, or 0 if it has none.
// With a ceiling, it also returns the work of its reservations, which a ceiling does not count.
func (c *Core) SlowedRate(k Key, write bool) (ceiling, reservedWork int64) {
	ceiling = c.ceilingOf(k)
	if write {
		ceiling = c.writeCeilingOf(k)
	}
	if ceiling == 0 {
		return 0, 0
	}
	reserved := c.ParamsOf(k.tenantKey()).Reservation
	if k.Job != 0 {
		reserved = reserved.Plus(c.ParamsOf(k).Reservation)
	}
	return ceiling, qos.Work(reserved)
}
