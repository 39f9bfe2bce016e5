package main

func (o *steps) loseServer(s state, i int) {
	if s.dead.size() < o.m && !s.dead.has(i) {
		s.dead = s.dead.with(i)
		o.addRare(s, "server %d is lost permanently", i)
	}
}

// restart cuts a server's power while it has unsynced units.
func (o *steps) restart(s state, i int) {
	if s.dead.has(i) || int(s.restarts) == o.restarts {
		return
	}
	o.restartWith(s, i, "loses all unsynced units", func(units []*unit) {
		for _, u := range units {
			*u = absent
		}
	})
	o.restartWith(s, i, "loses its first unsynced unit", func(units []*unit) { *units[0] = absent })
	o.restartWith(s, i, "loses its last unsynced unit", func(units []*unit) { *units[len(units)-1] = absent })
	if !o.torn {
		o.restartWith(s, i, "tears its unsynced units", func(units []*unit) {
			for _, u := range units {
				*u = torn
			}
		})
	}
}

func (o *steps) restartWith(s state, i int, effect string, damage func([]*unit)) {
	var exposed []*unit
	for q := range o.stripes() {
		for g := range segments {
			if s.units[g][q][i] == unsynced && !s.substituted(g, i) {
				exposed = append(exposed, &s.units[g][q][i])
			}
		}
	}
	if len(exposed) == 0 {
		return
	}
	damage(exposed)
	s.restarts++
	s.incarnation[i]++
	o.add(s, "server %d restarts and %s", i, effect)
}
