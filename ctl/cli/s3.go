package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/client/s3"
)

// S3Flags adds the flags that say how to reach an object store, and returns them.
func S3Flags(c *cobra.Command, cfg *s3.Config) *pflag.FlagSet {
	f := pflag.NewFlagSet("s3", pflag.ContinueOnError)
	f.StringVar(&cfg.Endpoint, "endpoint", "", "S3 server, http[s]://HOST[:PORT] (default: AWS_ENDPOINT_URL, the profile's, or Amazon S3)")
	f.StringVar(&cfg.Region, "region", "", "S3 region (default: AWS_REGION, the profile's, or us-east-1)")
	f.StringVar(&cfg.Profile, "profile", "", "AWS profile (default: the keys in the environment, AWS_PROFILE, or default)")
	f.StringVar(&cfg.CredentialsFile, "s3-credentials", "", "file in the format of ~/.aws/credentials, used instead of the environment")
	f.StringVar(&cfg.AddressingStyle, "addressing-style", "", "where the bucket's name goes: virtual (in the host name), path or auto (default: the profile's, or auto)")
	f.BoolVar(&cfg.Anonymous, "anonymous", false, "send unsigned S3 requests, for a public bucket")
	f.DurationVar(&cfg.RetryFor, "retry-for", 0, "how long to retry a failing S3 request (default 1m)")
	c.Flags().AddFlagSet(f)
	return f
}
