package mount

import "strings"

// The names that SQLite and LMDB give their files.
const (
	walSuffix = "-shm"
	// LMDB keeps a database either in a directory, or in a file with a second one beside it.
	lMDBLock, lMDBData = "lock.mdb", "data.mdb"
	lmdbSuffix         = "-lock"
)

// protectedBy returns the names of a database's other files if name is that of its shared-memory file.
// Otherwise it returns nil.
func protectedBy(name string) []string {
	if database, ok := strings.CutSuffix(name, walSuffix); ok {
		return []string{database, database + "-wal"}
	}
	if data := lmdbDataOf(name); data != "" {
		return []string{data}
	}
	return nil
}

// lmdbDataOf returns the data file that belongs to one of LMDB's lock files, or "" for any other
// name.
func lmdbDataOf(name string) string {
	if name == lMDBLock {
		return lMDBData
	}
	if data, ok := strings.CutSuffix(name, lmdbSuffix); ok {
		return data
	}
	return ""
}
