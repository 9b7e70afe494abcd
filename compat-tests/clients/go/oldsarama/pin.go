// Package oldsarama keeps sarama 1.38 in go.mod. Its program is that of ../sarama, with this import path.
package oldsarama

import _ "github.com/Shopify/sarama"
