package clientconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/twmb/franz-go/pkg/sasl"
	msk "github.com/twmb/franz-go/pkg/sasl/aws"
)

// mskLogin logs in to Amazon MSK with the credentials that the AWS SDK finds. It knows the options of Amazon's login module for Java.
func mskLogin(module Properties) (sasl.Mechanism, error) {
	var options []func(*config.LoadOptions) error
	if profile := module.Get("awsProfileName"); profile != "" {
		options = append(options, config.WithSharedConfigProfile(profile))
	}
	role := module.Get("awsRoleArn")
	id := module.Get("awsRoleAccessKeyId")
	secret := module.Get("awsRoleSecretAccessKey")
	if (id == "") != (secret == "") || (id != "" && role == "") {
		return nil, errors.New("sasl.jaas.config: expected awsRoleAccessKeyId and awsRoleSecretAccessKey together, and with awsRoleArn")
	}
	if id != "" {
		options = append(options, config.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(id, secret, module.Get("awsRoleSessionToken"))))
	}
	// Loading reads the environment and files. The network is used only when credentials are retrieved.
	loaded, err := config.LoadDefaultConfig(context.Background(), options...)
	if err != nil {
		return nil, fmt.Errorf("AWS_MSK_IAM: %w", err)
	}
	provider := loaded.Credentials
	if role != "" {
		loaded.Region = cmp.Or(module.Get("awsStsRegion"), loaded.Region, "aws-global")
		provider = aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(sts.NewFromConfig(loaded), role, func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(module.Get("awsRoleSessionName"), "chancery")
			if external := module.Get("awsRoleExternalId"); external != "" {
				o.ExternalID = &external
			}
		}))
	}
	return msk.ManagedStreamingIAM(func(ctx context.Context) (msk.Auth, error) {
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		c, err := provider.Retrieve(ctx)
		if err != nil {
			// Not wrapped: a network error here must not pass for one of the broker.
			return msk.Auth{}, fmt.Errorf("no AWS credentials: %s", err.Error())
		}
		return msk.Auth{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken}, nil
	}), nil
}
