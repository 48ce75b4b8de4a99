package owner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// requestTimeout bounds a request for a claim. None is repeated here: the next look at the claim does that.
const requestTimeout = 10 * time.Second

// Claims are a cluster's claims in a store: an object for each shard and prefix, beside the segments.
type Claims struct {
	Store     blob.Store
	ClusterID string
	// Prefix is the current rsm.config.prefix.
	Prefix string
	// Checksums are the most that the store is asked to verify.
	Checksums blob.Checksums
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
		return remotelog.Claim{}, fmt.Errorf("%w: it holds %q, want a number and a token", objectstore.ErrCorrupt, data)
	}
	return remotelog.Claim{Number: n, Token: id}, nil
}

// read returns a shard's claim under a prefix; the zero claim if the store says that there is none.
func (c Claims) read(ctx context.Context, prefix string, shard int32) (remotelog.Claim, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, _, err := c.Store.Get(ctx, c.key(prefix, shard), 0, int64(len(encode(remotelog.Claim{}))))
	if errors.Is(err, objectstore.ErrNotFound) {
		return remotelog.Claim{}, nil
	}
	if err != nil {
		return remotelog.Claim{}, err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if err != nil {
		return remotelog.Claim{}, err
	}
	return decode(data)
}

// write replaces a shard's claim under a prefix.
func (c Claims) write(ctx context.Context, prefix string, shard int32, claim remotelog.Claim) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	data := encode(claim)
	return blob.PutBytes(ctx, c.Store, c.key(prefix, shard), data, segmentobject.Checksum(data), c.Checksums)
}
