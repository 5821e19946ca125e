// Gin limits a router of gin-gonic/gin to 3 requests a minute for each client address.
// It does not share the limit with other processes: see the example cluster.
package main

import (
	"log"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/drossel-dev/drossel/node/limit"
)

func main() {
	limiter, err := limit.New(limit.Config{Rate: "3/min"})
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{Addr: "127.0.0.1:8080", Handler: routes(limiter)}
	if err := limiter.Run(server); err != nil { // until SIGTERM, then shuts down gracefully
		log.Fatal(err)
	}
}

func routes(limiter *limit.Limiter) http.Handler {
	r := gin.New()
	r.Use(limited(limiter.Handler))
	r.GET("/", func(c *gin.Context) { c.String(http.StatusOK, "hello\n") })
	r.POST("/export", limited(limiter.Limit("1/min")), func(c *gin.Context) { c.Status(http.StatusAccepted) })
	return r
}

// limited adapts a middleware to gin, which continues with the next handler unless it is told to abort.
func limited(middleware func(http.Handler) http.Handler) gin.HandlerFunc {
	return func(c *gin.Context) {
		c.Request.Pattern = c.FullPath() // for policies that count by route
		middleware(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			c.Request = r
			c.Next()
		})).ServeHTTP(c.Writer, c.Request)
		c.Abort()
	}
}
