package ownership

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// A cluster that is started from a snapshot of another's disks has the same ids, and would delete the original's objects. So each shard
// of __remote_log_metadata keeps raising a claim, a number with a random token, in its log and in the store. A cluster that finds a claim
// which its own log lacks does not own the store. Guard decides that, and this file reads and writes the claims' objects.

// requestTimeout bounds the reading or the writing of a claim, with all its attempts. The next look at the claim tries again.
const requestTimeout = 10 * time.Second

// Claims are a cluster's claims in a store, beside the segments. Under each prefix a shard has one object, which it overwrites, and which
// is all that releases before 0.8 know. Where the bucket refuses that, each claim becomes a numbered object instead.
type Claims struct {
	Store     objectstore.Objects
	ClusterID string
	// Prefix is the current rsm.config.prefix.
	Prefix string
}

func (c Claims) key(prefix string, shard int32) string {
	return path.Join(prefix, "owner", c.ClusterID, strconv.Itoa(int(shard)))
}

// encode gives all claims the same length, because stores are read by ranges.
func encode(claim remotelog.Claim) []byte {
	return fmt.Appendf(nil, "%020d %s\n", claim.Number, claim.Token)
}

func decode(data []byte) (remotelog.Claim, error) {
	number, token, _ := bytes.Cut(bytes.TrimSpace(data), []byte(" "))
	n, numberErr := strconv.ParseInt(string(number), 10, 64)
	id, tokenErr := uuid.Parse(string(token))
	if numberErr != nil || tokenErr != nil {
		return remotelog.Claim{}, fmt.Errorf("%w: it holds %q, expected a number and a token", objectstore.ErrCorrupt, data)
	}
	return remotelog.Claim{Number: n, Token: id}, nil
}

// numberedFolder lies beside the overwritten object: some stores let no key begin with another key and a slash.
func (c Claims) numberedFolder(prefix string, shard int32) string {
	return c.key(prefix, shard) + ".claims/"
}

// numberedName holds the whole claim, so that a listing is enough to read it. It counts down, so that the newest is listed first.
func numberedName(claim remotelog.Claim) string {
	return fmt.Sprintf("%019d.%s", math.MaxInt64-claim.Number, claim.Token)
}

func parseNumberedName(name string) (remotelog.Claim, bool) {
	claim, err := decode([]byte(strings.Replace(name, ".", " ", 1)))
	claim.Number = math.MaxInt64 - claim.Number
	return claim, err == nil && claim.Number > 0 && numberedName(claim) == name
}

// read returns a shard's claims under a prefix. If the overwritten object is damaged, it returns the others with the error.
//
// Credentials need not be allowed to list the claims' folder, unless the caller knows that claims are numbered.
func (c Claims) read(ctx context.Context, prefix string, shard int32, areNumbered bool) ([]remotelog.Claim, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	claims, err := c.readNumbered(ctx, prefix, shard)
	if err != nil && (areNumbered || !objectstore.IsRefusal(err)) {
		return nil, err
	}
	key := c.key(prefix, shard)
	data, err := c.Store.Get(ctx, key, 0, int64(len(encode(remotelog.Claim{}))))
	if c.isMissing(ctx, key, err) {
		return claims, nil
	}
	if err != nil {
		return claims, err
	}
	claim, err := decode(data)
	if claim.Number > 0 {
		claims = append(claims, claim)
	}
	return claims, err
}

// errEnough ends a listing early.
var errEnough = errors.New("the rest of the listing is not needed")

// sortedRun is how many keys in order show that a store sorts its listings. Directory buckets do not.
const sortedRun = 100

// readNumbered returns at least the newest numbered claims. A locked bucket may have many thousands.
func (c Claims) readNumbered(ctx context.Context, prefix string, shard int32) ([]remotelog.Claim, error) {
	var claims []remotelog.Claim
	err := c.Store.List(ctx, c.numberedFolder(prefix, shard), func(page []blob.Info) error {
		for _, o := range page {
			if claim, ok := parseNumberedName(path.Base(o.Key)); ok {
				claims = append(claims, claim)
			}
		}
		newestFirst := func(a, b remotelog.Claim) int { return cmp.Compare(b.Number, a.Number) }
		if len(claims) >= sortedRun && slices.IsSortedFunc(claims, newestFirst) {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		return claims, nil
	}
	return claims, err
}

// isMissing reports whether a read has failed for lack of the object.
func (c Claims) isMissing(ctx context.Context, key string, err error) bool {
	return errors.Is(objectstore.ExplainRefusal(ctx, c.Store, key, err), objectstore.ErrNotFound)
}

// write stores a shard's claim under a prefix, and reports whether it had to be numbered.
func (c Claims) write(ctx context.Context, prefix string, shard int32, claim remotelog.Claim) (numbered bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := c.Store.Put(ctx, c.key(prefix, shard), encode(claim))
	if !objectstore.IsRefusal(err) || errors.Is(err, objectstore.ErrFull) {
		return false, err
	}
	return true, c.Store.Put(ctx, c.numberedFolder(prefix, shard)+numberedName(claim), encode(claim))
}

// prune deletes the numbered claims below one that is stored, the oldest first, since their locks end first.
func (c Claims) prune(ctx context.Context, prefix string, shard int32, below int64) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var keys []string
	err := c.Store.List(ctx, c.numberedFolder(prefix, shard), func(page []blob.Info) error {
		for _, o := range page {
			if claim, ok := parseNumberedName(path.Base(o.Key)); ok && claim.Number < below {
				keys = append(keys, o.Key)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.Reverse(keys)
	errs := c.Store.Delete(ctx, keys)
	return objectstore.FirstFailure(errs)
}
