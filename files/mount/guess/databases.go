package guess

import "strings"

// The names that SQLite and LMDB give their files.
const (
	walSuffix = "-shm"
	// LMDB keeps a database either in a directory, or in a file with a second one beside it.
	LMDBLock, LMDBData = "lock.mdb", "data.mdb"
	LMDBSuffix         = "-lock"
)

// ProtectedBy returns the names of a database's other files if name is that of its shared-memory file.
// Otherwise it returns nil.
func ProtectedBy(name string) []string {
	if database, ok := strings.CutSuffix(name, walSuffix); ok {
		return []string{database, database + "-wal"}
	}
	if data := LMDBDataOf(name); data != "" {
		return []string{data}
	}
	return nil
}

// LMDBDataOf returns the data file that belongs to one of LMDB's lock files, or "" for any other
// name.
func LMDBDataOf(name string) string {
	if name == LMDBLock {
		return LMDBData
	}
	if data, ok := strings.CutSuffix(name, LMDBSuffix); ok {
		return data
	}
	return ""
}
