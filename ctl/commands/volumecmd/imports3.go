package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/client/s3"
	"strake/ctl/cli"
	"strake/ctl/hostio"
	"strake/internal/errs"
)

// objectOptions are the flags of an import from S3.
type objectOptions struct {
	store s3.Config
	etag  string
	flags *pflag.FlagSet
}

func (o *objectOptions) addFlags(c *cobra.Command) {
	o.flags = cli.S3Flags(c, &o.store)
	c.Flags().StringVar(&o.etag, "if-match", "", "with an S3 source: fail unless the object has this ETag")
}

// resumeFlags returns the flags that make a resumed import read the same object.
func (o *objectOptions) resumeFlags(skips bool) (text string) {
	o.flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			text += fmt.Sprintf(" --%s=%s", f.Name, hostio.Quote(f.Value.String()))
		}
	})
	if skips && o.etag != "" {
		text += " --if-match " + hostio.Quote(o.etag)
	}
	return text
}

// comparedBytes is how many of an object's skipped bytes are downloaded, to see that this is the right volume.
const comparedBytes = 64 << 10

// openObject opens the source if it is an S3 object.
func (j *importJob) openObject(ctx context.Context) (*hostio.Source, error) {
	u, err := s3.ParseURL(j.path)
	if err != nil {
		return nil, cli.Usage(err)
	}
	bucket, err := s3.Open(u.Bucket, j.object.store)
	if err != nil {
		return nil, cli.InvalidAsUsage(err)
	}
	o, err := bucket.Find(ctx, u.Key)
	switch want := strings.Trim(j.object.etag, `" `); {
	case errors.Is(err, s3.ErrDirectory):
		return nil, &errs.Error{Kind: errs.InvalidArgument, Cause: err, Hint: "name one object, or import all of them with `strake dataset import`"}
	case err != nil:
		return nil, err
	case want != "" && want != o.ETag:
		return nil, errs.New(errs.Conflict, "", "%s has changed: its ETag is %s", u, o.ETag).WithHint("import it from the start, without --skip and --if-match")
	}
	j.unread = max(0, min(int64(j.skip), o.Size)-comparedBytes)
	j.object.etag = o.ETag
	return hostio.NewStream(u.String(), o.Size, j.unread, bucket.Stream(ctx, o, j.unread)), nil
}
