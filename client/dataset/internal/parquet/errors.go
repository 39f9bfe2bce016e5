package parquet

import "strake/internal/errs"

func damaged(format string, args ...any) error {
	return errs.New(errs.Corrupt, "", "the file is damaged: "+format, args...).
		WithHint("get an intact copy or leave it out with --exclude, and the import resumes")
}

func errFewValues(got, want int) error {
	return damaged("a page has only %d of its %d values", got, want)
}

// unsupported returns the error for a column that may be valid, but cannot be converted.
func unsupported(format string, args ...any) error {
	return errs.New(errs.InvalidArgument, "", format, args...).
		WithHint("name the other columns with --columns, or write the file again without the cause")
}

func tooLarge(what string, n, limit int64) *errs.Error {
	return errs.New(errs.TooLarge, "", "%s has %d bytes, and the limit is %d", what, n, limit)
}

func errEncrypted() error {
	return errs.New(errs.InvalidArgument, "", "it is encrypted").WithHint("write a copy without encryption, or leave it out with --exclude")
}

// withKind gives a kind to an error of parquet-go. All other errors already have one.
func withKind(err error) error {
	if errs.KindOf(err) != errs.Internal {
		return err
	}
	return undecodable(err)
}

// explain is deferred around calls of parquet-go, which panics on some damaged files.
func explain(err *error) {
	cause := recover()
	if cause != nil {
		*err = undecodable(cause)
	}
	*err = withKind(*err)
}

func undecodable(cause any) error {
	return errs.New(errs.Corrupt, "", "the file is damaged, or uses a feature that is not supported: %v", cause).
		WithHint("get an intact copy, write it again with pyarrow, or leave it out with --exclude; the import then resumes")
}
