package vfs

// Create implements FS.
func (s *Shape) Create(path string) (File, error) { return s.open(path, s.FS.Create) }

// Open implements FS.
func (s *Shape) Open(path string) (File, error) { return s.open(path, s.FS.Open) }

// OpenRead implements FS.
func (s *Shape) OpenRead(path string) (File, error) { return s.open(path, s.FS.OpenRead) }

func (s *Shape) open(path string, open func(string) (File, error)) (File, error) {
	name, err := Clean(path)
	if err != nil {
		return nil, err
	}
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return &shapeFile{File: f, fs: s, dirty: s.opened(name)}, nil
}

// Remove implements FS. The unsynced data of a removed file is never written.
func (s *Shape) Remove(path string) error {
	name, err := Clean(path)
	if err != nil {
		return err
	}
	if err = s.FS.Remove(name); err == nil {
		s.forget(name)
	}
	return err
}

// Rename implements FS.
func (s *Shape) Rename(from, to string) error {
	a, b, err := cleanPair(from, to)
	if err != nil {
		return err
	}
	if err = s.FS.Rename(a, b); err == nil && a != b {
		s.moved(a, b)
	}
	return err
}

// SyncDir implements FS.
func (s *Shape) SyncDir(path string) error {
	end := s.disk.reserve(0, 0).Add(s.disk.spec.Latency)
	err := s.FS.SyncDir(path)
	s.disk.wait(end)
	return err
}
