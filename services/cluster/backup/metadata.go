// Package backup defines the files from which a cluster is restored: a backup of its metadata, and an inventory of its object
// store.
//
// It owns their format, integrity and sealing. It must never talk to a cluster or a store.
package backup

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// Metadata is the cluster's metadata at one offset. It includes credentials.
type Metadata struct {
	ClusterID string    `json:"cluster_id"`
	Offset    int64     `json:"offset"`
	Created   time.Time `json:"created"`
	// Records are encoded metadata records.
	Records [][]byte `json:"records"`
}

func (Metadata) format() string { return "chancery metadata backup v1" }

// Of backs up an image.
func Of(image *metadata.Image, now time.Time) *Metadata {
	return &Metadata{ClusterID: image.ClusterID(), Offset: image.Offset(), Created: now.UTC(), Records: metarecord.EncodeAll(slices.Collect(image.Records()))}
}

// Image replays the records.
func (m *Metadata) Image() (*metadata.Image, error) {
	loader := metadata.NewLoader(metadata.Empty(m.ClusterID))
	records, err := metarecord.DecodeAll(m.Records)
	if err == nil {
		err = loader.Add(0, 0, records)
	}
	if err != nil {
		return nil, fmt.Errorf("replay the backup, which may be from a newer release: %w", err)
	}
	if loader.Take() == nil || m.ClusterID == "" {
		return nil, errors.New("the backup is empty")
	}
	return loader.Image(), nil
}

// Summary describes a backup, and proves that it can be replayed.
func (m *Metadata) Summary() (string, error) {
	image, err := m.Image()
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("the metadata of cluster %s as of %s (%d topics)", m.ClusterID, m.Created.Format(time.RFC3339), image.TopicCount()), nil
}
