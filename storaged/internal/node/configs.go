package node

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// DescribeConfigs (32) for this node's broker and broker-logger resources, and IncrementalAlterConfigs (44) for its
// loggers, whose levels live in memory only. There is one logger, the root one.

// rootLogger is the name of the node's logger.
const rootLogger = "root"

func (n *Node) describeConfigs(req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for i := range req.Resources {
		res := &req.Resources[i]
		out := kmsg.DescribeConfigsResponseResource{ResourceType: res.ResourceType, ResourceName: res.ResourceName}
		configs, err := n.describeResource(req, res)
		text := ""
		if err != nil {
			text = errcode.Text(err)
			out.ErrorCode = int16(errcode.Of(err))
		}
		out.ErrorMessage = &text
		out.Configs = configs
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

func (n *Node) describeResource(req *kmsg.DescribeConfigsRequest, res *kmsg.DescribeConfigsRequestResource) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	switch metadata.ResourceType(res.ResourceType) {
	case metadata.ResourceBroker:
		layers := n.brokerLayers()
		if res.ResourceName == "" {
			return configdef.Response(req, layers.DescribeClusterDefault(res.ConfigNames)), nil
		}
		if err := n.checkID(res.ResourceName, ", expected %d or empty string, but received %s"); err != nil {
			return nil, err
		}
		return configdef.Response(req, layers.Describe(configdef.BrokerResource, res.ConfigNames)), nil
	case metadata.ResourceBrokerLogger:
		if err := n.checkLoggerID(res.ResourceName); err != nil {
			return nil, err
		}
		return n.describeLoggers(req, res.ConfigNames), nil
	default:
		return nil, errcode.InvalidRequest.Errorf("Unsupported resource type: %d", res.ResourceType)
	}
}

// brokerLayers returns the sources of this node's own configs.
func (n *Node) brokerLayers() configdef.Layers {
	return metadata.BrokerConfigs(n.replicas.Applied(), n.o.Static, n.o.ID).Layers(nil)
}

func (n *Node) checkID(name, complaint string) error {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return errcode.InvalidRequest.Errorf("Node id must be an integer, but it is: %s", name)
	}
	if int32(id) != n.o.ID {
		return errcode.InvalidRequest.Errorf("Unexpected broker id"+complaint, n.o.ID, name)
	}
	return nil
}

func (n *Node) checkLoggerID(name string) error {
	if name == "" {
		return errcode.InvalidRequest.Errorf("Broker id must not be empty")
	}
	return n.checkID(name, ", expected %d but received %s")
}

func (n *Node) describeLoggers(req *kmsg.DescribeConfigsRequest, names []string) []kmsg.DescribeConfigsResponseResourceConfig {
	if n.o.LogLevel == nil || len(names) > 0 && !slices.Contains(names, rootLogger) {
		return nil
	}
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	level := levelName(n.o.LogLevel.Level())
	c.Name = rootLogger
	c.Value = &level
	c.Source = kmsg.ConfigSource(configdef.DynamicBrokerLogger)
	// As in Kafka, loggers have a documentation string even if none was requested.
	doc := ""
	if req.IncludeDocumentation {
		doc = "The least level of what is logged: TRACE, DEBUG, INFO, WARN or ERROR."
	}
	c.Documentation = &doc
	return []kmsg.DescribeConfigsResponseResourceConfig{c}
}

// levelNames are Kafka's names of the levels, which in slog are levelStep apart, from lowestLevel on.
var levelNames = []string{"TRACE", "DEBUG", "INFO", "WARN", "ERROR"}

const levelStep, lowestLevel = 4, slog.LevelDebug - 4

// levelName returns Kafka's name for a level.
func levelName(l slog.Level) string {
	return levelNames[(min(max(l, lowestLevel), slog.LevelError)-lowestLevel)/levelStep]
}

// levelOf parses a Kafka level name.
func levelOf(name string) (slog.Level, bool) {
	if strings.EqualFold(name, "FATAL") {
		return slog.LevelError, true
	}
	i := slices.Index(levelNames, strings.ToUpper(name))
	return lowestLevel + slog.Level(i)*levelStep, i >= 0
}

func (n *Node) alterLoggers(req *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for i := range req.Resources {
		res := &req.Resources[i]
		out := kmsg.IncrementalAlterConfigsResponseResource{ResourceType: res.ResourceType, ResourceName: res.ResourceName}
		if err := n.alterLogger(res, req.ValidateOnly); err != nil {
			text := errcode.Text(err)
			out.ErrorCode = int16(errcode.Of(err))
			out.ErrorMessage = &text
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// alterLogger validates all changes to a resource before applying any.
func (n *Node) alterLogger(res *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) error {
	if metadata.ResourceType(res.ResourceType) != metadata.ResourceBrokerLogger {
		return errcode.InvalidRequest.Errorf("Unsupported resource type: %d", res.ResourceType)
	}
	if err := n.checkLoggerID(res.ResourceName); err != nil {
		return err
	}
	level := slog.LevelInfo
	change := false
	for _, c := range res.Configs {
		if c.Name != rootLogger || n.o.LogLevel == nil {
			return errcode.InvalidConfig.Errorf("Logger %s does not exist!", c.Name)
		}
		switch configdef.Op(c.Op) {
		case configdef.OpSet:
			var ok bool
			if c.Value == nil {
				return errcode.InvalidRequest.Errorf("Null value not supported for : %s", c.Name)
			}
			level, ok = levelOf(*c.Value)
			if !ok {
				return errcode.InvalidConfig.Errorf("Cannot set the log level of %s to %s as it is not a supported log level.", c.Name, *c.Value)
			}
			change = true
		case configdef.OpDelete:
			return errcode.InvalidRequest.Errorf("Removing the log level of the %s logger is not allowed", rootLogger)
		default:
			return errcode.InvalidRequest.Errorf("Logger level configuration only supports SET and DELETE operations.")
		}
	}
	if change && !validateOnly {
		n.o.LogLevel.Set(level)
	}
	return nil
}
