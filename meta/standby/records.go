package standby

import (
	"cmp"
	"net/url"
	"path"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/proto/pb"
)

// Limits of standbys.
const (
	maxStandbys = 64
	maxStores   = 1024
	maxKeep     = 1000
	maxText     = 1024 // bytes of each setting, and of a problem
)

// standbys are keyed by their pattern, as TENANT/NAME.
const standbys table.Table[standby] = "standbys"

type standby struct {
	Tenant      string        `cbor:"1,keyasint,omitempty" since:"11"`
	Volume      string        `cbor:"2,keyasint,omitempty" since:"11"`
	Store       store         `cbor:"3,keyasint,omitempty" since:"11"`
	Region      string        `cbor:"4,keyasint,omitempty" since:"11"`
	Profile     string        `cbor:"5,keyasint,omitempty" since:"11"`
	Credentials string        `cbor:"6,keyasint,omitempty" since:"11"` // a path on the chunk servers, like KeyFile
	KeyFile     string        `cbor:"7,keyasint,omitempty" since:"11"`
	Every       time.Duration `cbor:"8,keyasint,omitempty" since:"11"`
	Keep        uint32        `cbor:"9,keyasint,omitempty" since:"11"`
	// Setting changes with each call that sets the standby, so that the standby's jobs start again at once.
	Setting uint64 `cbor:"10,keyasint,omitempty" since:"11"`
}

// followedStores has every store that a standby has followed, by URL and endpoint. No policy may write to one.
const followedStores table.Table[store] = "followed-stores"

type store struct {
	URL      string `cbor:"1,keyasint,omitempty" since:"11"`
	Endpoint string `cbor:"2,keyasint,omitempty" since:"11"`
}

// mayBe reports whether a URL and an endpoint can name the store. An empty endpoint matches any other,
// because its real value is in a file that the leader cannot read.
func (s store) mayBe(url, endpoint string) bool {
	return s.URL == url && (s.Endpoint == endpoint || s.Endpoint == "" || endpoint == "")
}

// CheckStore refuses a store for a policy, if the cell follows it or once did.
func CheckStore(view *state.View, url, endpoint string) error {
	for _, s := range followedStores.All(view, "") {
		if s.mayBe(url, endpoint) {
			return errs.New(errs.Conflict, "", "this cell has been a standby of %s, and never writes there", url).WithHint("give this cell a prefix of its own")
		}
	}
	return nil
}

func keyOf(tenant, name string) string { return cmp.Or(tenant, layout.DefaultTenant) + "/" + name }

func (s standby) key() string             { return keyOf(s.Tenant, s.Volume) }
func (s standby) pattern() layout.Pattern { return layout.Pattern{Tenant: s.Tenant, Volume: s.Volume} }

// patternIn converts the pattern of a request.
func patternIn(text string) (layout.Pattern, error) {
	p, err := layout.ParsePattern(text)
	return p, errs.As(err, errs.InvalidArgument, "")
}

func standbyIn(in *pb.Standby) (standby, error) {
	p, err := patternIn(in.GetPattern())
	if err != nil {
		return standby{}, err
	}
	s := standby{Tenant: p.Tenant, Volume: p.Volume, Store: store{in.GetUrl(), in.GetEndpoint()}, Region: in.GetRegion(), Profile: in.GetProfile(),
		Credentials: in.GetCredentialsFile(), KeyFile: in.GetKeyFile(), Every: time.Duration(in.GetEveryNs()), Keep: in.GetKeep()}
	return s, s.check()
}

func (s standby) check() error {
	endpoint, err := url.Parse(s.Store.Endpoint)
	var why string
	switch {
	case max(len(s.Store.URL), len(s.Store.Endpoint), len(s.Region), len(s.Profile), len(s.Credentials), len(s.KeyFile)) > maxText:
		why = "a setting is too long"
	case s.Every < time.Second:
		why = "its period is shorter than a second"
	case s.Keep < 1 || s.Keep > maxKeep:
		why = "it must keep 1 to 1000 steps"
	case !strings.HasPrefix(s.Store.URL, "s3://") || !strings.HasSuffix(s.Store.URL, "/") || err != nil || endpoint.User != nil:
		why = "the store or its endpoint is malformed"
	case !path.IsAbs(s.Credentials):
		why = "it needs the absolute path of a credentials file on the chunk servers"
	case s.KeyFile != "" && !path.IsAbs(s.KeyFile):
		why = "the key must be the absolute path of a file on the chunk servers"
	default:
		return nil
	}
	return errs.New(errs.InvalidArgument, "", "%s", why).WithHint("see `strake standby create --help`")
}

func (s standby) message() *pb.Standby {
	return &pb.Standby{Pattern: s.key(), Url: s.Store.URL, Endpoint: s.Store.Endpoint, Region: s.Region, Profile: s.Profile,
		CredentialsFile: s.Credentials, KeyFile: s.KeyFile, EveryNs: int64(s.Every), Keep: s.Keep}
}

// standbyList is all standbys of a view.
type standbyList []standby

func standbysOf(view *state.View) (list standbyList) {
	for _, s := range standbys.All(view, "") {
		list = append(list, s)
	}
	return list
}

// governing returns the most specific standby that covers a name.
func (list standbyList) governing(n layout.VolumeName) (best standby, found bool) {
	for _, s := range list {
		if s.pattern().Covers(n) && (!found || s.pattern().Outranks(best.pattern())) {
			best, found = s, true
		}
	}
	return best, found
}
