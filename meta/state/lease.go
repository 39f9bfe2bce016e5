package state

import (
	"cmp"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

func (c AcquireLease) check() error { return catalog.CheckRef(c.Volume, "acquire lease") }

func (c ReleaseLease) check() error { return nil }

// apply begins the next epoch. It handles each segment that lower epochs left unsealed:
//
//   - An allocated segment is dropped, because no writer has received it.
//   - An open map segment is sealed at the stripe list recorded with the newest root, because no root refers
//     to later stripes. Without such a list it is dropped.
//   - An open data segment is left for CloseEpoch, because only its shards know which stripes it has.
//
// If no unsealed segment remains, the lower epochs are closed immediately.
func (c AcquireLease) apply(t *machine, r *Result) error {
	v, err := c.resolve(t)
	if err != nil {
		return err
	}
	op := "acquire lease of volume " + v.FullName()
	session, ok := t.Sessions.Get(c.Session)
	if !ok {
		return errs.New(errs.LeaseLost, op, "session %d has ended", c.Session).WithHint("open a new session")
	}
	if err := cmp.Or(c.checkFileSystem(op, v, session), admitResume(v.Writer, op, c)); err != nil {
		return err
	}
	if v.Holder != 0 && v.Holder != c.Session && !c.Force && !c.Resume && !t.Yields(v.Holder, session) {
		return t.LeaseHeld(op, v)
	}
	old := v.Holder
	if old == c.Session {
		old = 0
	}
	v.Epoch++
	v.Holder = c.Session
	if v.LeasedK != 0 {
		v.LeasedK, v.LeasedM = v.Geometry.K, v.Geometry.M
	}
	grantResumable(&v.Writer, c, v.Epoch, session.Janitor || layout.IsRecovery(session.Owner))
	r.emit(LeaseTaken{Volume: v.ID, Epoch: v.Epoch, Session: c.Session, Old: old})
	data := t.endUnsealed(v, r, false)
	v.Closed = data == 0
	if v.Closed {
		v.Undecided = ""
		if v.Epoch > 1 {
			catalog.AddCut(v, Cut{Before: v.Epoch, Seq: t.Vouched(v)})
		}
	}
	if v.Purged { // an empty head replays nothing
		v.Root.Covers, v.Flattening = v.LastSeq, false
		t.forgetReplayed(v)
	}
	t.PutVolume(v)
	r.Volume, r.Epoch, r.Open = v.ID, v.Epoch, t.Open(v)
	return nil
}

func (c AcquireLease) resolve(t *machine) (*Volume, error) {
	if v := t.Volume(c.Volume.ID); c.Hidden && v != nil && t.Newest(v.ID) != nil {
		return v, nil
	}
	return t.Resolve("acquire lease", c.Volume)
}

// endUnsealed seals or drops the unsealed segments that need no recovery, and returns how many remain. If
// releasing is set it also drops open data segments, which the writer has declared empty.
func (t *machine) endUnsealed(v *Volume, r *Result, releasing bool) (left int) {
	for _, id := range t.Members(t.Unsealed, uint64(v.ID)) {
		s := t.Segment(id)
		switch {
		case s.State == Open && s.Map && s.Listed:
			t.sealSegment(s, s.Seal, v, r)
		case s.State == Open && !s.Map && !releasing:
			left++
		default:
			t.setDropped(s, v, r)
		}
	}
	return left
}

// repeatedLease completes the result of a retried AcquireLease. It returns the original epoch with the
// current segments, which is what a writer needs if it missed the first reply.
func (t *machine) repeatedLease(r Result) Result {
	v := t.Volume(r.Volume)
	if v == nil || v.Epoch != r.Epoch {
		return refused(errs.New(errs.StaleEpoch, "acquire lease", "epoch %d of volume %d, which this command started, has ended", r.Epoch, r.Volume).
			WithHint("acquire the lease again with a new command id"))
	}
	r.Open = t.Open(v)
	return r
}

func (c ReleaseLease) apply(t *machine, r *Result) error {
	v, err := t.Current("release lease", c.Volume, c.Epoch)
	if err != nil {
		return err
	}
	op := "release lease of volume " + v.FullName()
	r.Volume, r.Epoch = v.ID, v.Epoch
	if c.Abandon {
		return t.abandonLease(v, c.Session, r)
	}
	if v.Holder == 0 && v.Closed && v.Unsealed == 0 && v.LastCut() == c.LastSeq {
		r.Repeat = true
		return nil
	}
	if v.Holder == 0 || v.Holder != c.Session {
		return errs.New(errs.LeaseLost, op, "session %d does not hold epoch %d", c.Session, c.Epoch).WithHint("there is nothing left to release; reopen the volume to continue writing")
	}
	if !v.Closed {
		return errs.New(errs.Conflict, op, "epoch %d took over unsealed segments and has not closed the earlier epochs", c.Epoch).
			WithHint("finish the recovery, or let the session expire")
	}
	if c.LastSeq != v.LastSeq {
		return errs.New(errs.Conflict, op, "last seq %d, but seals, cut and root require %d", c.LastSeq, v.LastSeq).
			WithHint("seal every segment that holds stripes first")
	}
	t.endUnsealed(v, r, true)
	v.Holder = 0
	catalog.AddCut(v, Cut{Before: v.Epoch + 1, Seq: c.LastSeq})
	t.PutVolume(v)
	r.emit(LeaseReleased{Volume: v.ID, Epoch: v.Epoch})
	return nil
}

// abandonLease ends a session's lease but not the epoch. It succeeds if the lease has already ended.
func (t *machine) abandonLease(v *Volume, session layout.SessionID, r *Result) error {
	if v.Holder != session || session == 0 {
		r.Repeat = true
		return nil
	}
	t.clearHolder(v, r)
	return nil
}

// clearHolder ends a volume's lease without changing its epoch.
func (t *machine) clearHolder(v *Volume, r *Result) {
	session := v.Holder
	v.Holder = 0
	t.PutVolume(v)
	r.emit(LeaseExpired{Volume: v.ID, Epoch: v.Epoch, Session: session, Unsealed: v.Unsealed})
}

// admitResume checks that a writer that asks to resume finds the volume as it left it. While
// its epoch is not closed, the writer recovers the log and checks the end itself.
func admitResume(w Resumable, op string, c AcquireLease) error {
	switch {
	case !c.Resume:
		return nil
	case w.Token == 0 || w.Token != c.Token:
		return errs.New(errs.Conflict, op, "another writer has opened the volume since")
	case w.Epoch == 0 && w.Cut < c.ResumeSeq:
		return errs.New(errs.Conflict, op, "acknowledged writes that were not flushed are lost: the log ends at seq %d, not at %d", w.Cut, c.ResumeSeq)
	}
	return nil
}

// grantResumable updates the record for a lease that begins epoch e. A maintenance session
// only recovers or cleans.
func grantResumable(w *Resumable, c AcquireLease, e layout.Epoch, maintenance bool) {
	switch {
	case c.Token != 0:
		*w = Resumable{Token: c.Token, Epoch: e}
	case !maintenance || c.Force:
		*w = Resumable{}
	}
}

func (c OpenSession) check() error {
	if len(c.Owner) > MaxText {
		return errs.New(errs.InvalidArgument, "open session", "owner of %d bytes, at most %d", len(c.Owner), MaxText)
	}
	return nil
}

func (c OpenSession) apply(t *machine, r *Result) error {
	t.Last.Session++
	s := &Session{ID: t.Last.Session, Owner: c.Owner, Janitor: c.Janitor, Tenant: c.Tenant, ReadOnly: c.ReadOnly}
	t.PutSession(s)
	r.Cell, r.Session = t.Cell.ID, s.ID
	r.emit(SessionOpened{Session: s.ID, Owner: s.Owner})
	return nil
}

func (c CloseSession) check() error { return nil }

func (c ExpireSession) check() error { return nil }

func (c CloseSession) apply(t *machine, r *Result) error { return t.endSession(c.Session, false, r) }

func (c ExpireSession) apply(t *machine, r *Result) error { return t.endSession(c.Session, true, r) }

// endSession ends a session and its leases. The epochs do not change: a writer that has only lost contact
// with the metadata service may keep writing until it is fenced, and may still seal. Ending a session twice
// succeeds.
func (t *machine) endSession(id layout.SessionID, expired bool, r *Result) error {
	if id == 0 || id > t.Last.Session {
		return errs.New(errs.NotFound, "end session", "session %d never existed", id)
	}
	session, ok := t.Sessions.Get(id)
	if !ok {
		r.Repeat = true
		return nil
	}
	var volumes []layout.VolumeID
	t.Held.Ascend(uint64(id), 0, func(v uint64) bool { volumes = append(volumes, layout.VolumeID(v)); return true })
	for _, volume := range volumes {
		t.clearHolder(t.Volume(volume), r)
	}
	t.dropSession(session, r)
	r.emit(SessionEnded{Session: id, Expired: expired})
	return nil
}
