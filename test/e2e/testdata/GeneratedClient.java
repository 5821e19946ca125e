import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.ChecksApi;
import org.openapitools.client.model.CheckRequest;
import org.openapitools.client.model.Decision;

/** Makes two checks with a client of openapi-generator. The arguments are a node's URL and a key. */
public class GeneratedClient {
    public static void main(String[] args) throws ApiException {
        ChecksApi checks = new ChecksApi(new ApiClient().setBasePath(args[0]));
        CheckRequest[] requests = {new CheckRequest().key(args[1]), new CheckRequest().putAttributesItem("user", args[1])};
        for (CheckRequest request : requests) {
            Decision d = checks.check(request.policy("api").cost(2L), null);
            System.out.println(d.getAllowed() + " " + d.getRemaining() + " " + d.getDecidedBy());
        }
    }
}
