// Package oldsarama keeps sarama 1.38 in go.mod. Its program is that of ../sarama, with this import path.
// The release is old on purpose: it is the last one that an application gets without changing its imports.
package oldsarama

import _ "github.com/Shopify/sarama"
