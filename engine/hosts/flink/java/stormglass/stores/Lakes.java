package stormglass.stores;

import java.util.Map;
import stormglass.jvm.Patches;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.RunFolder;

/** Redirects each Iceberg and Paimon catalog to a filesystem catalog in the run folder. */
public final class Lakes {
    private Lakes() {}

    @SuppressWarnings("unchecked")
    public static void install(Patches patches) {
        patches.before(
                "org.apache.iceberg.CatalogUtil",
                "loadCatalog",
                call -> call[1] = "org.apache.iceberg.hadoop.HadoopCatalog");
        patches.before("org.apache.iceberg.hadoop.HadoopCatalog", "initialize", call -> {
            String warehouse = ((Map<String, String>) call[2]).getOrDefault("warehouse", "");
            call[2] = Map.of("warehouse", local(warehouse));
        });
        patches.before(
                "org.apache.iceberg.hadoop.HadoopTables",
                "(load|exists|buildTable)\\(",
                call -> call[1] = local((String) call[1]));
        patches.before("org.apache.paimon.catalog.CatalogFactory", "createUnwrapped", call -> {
            Object options = Reflection.send(call[1], "options");
            String warehouse = Reflection.send(options, "getString", "warehouse", "");
            Reflection.send(options, "setString", "warehouse", local(warehouse));
            Reflection.send(options, "setString", "metastore", "filesystem");
        });
        // Without its native library, Hadoop would start `chmod` for each file.
        patches.instead("org.apache.hadoop.fs.RawLocalFileSystem", "setPermission", call -> true);
    }

    private static String local(String location) {
        return "file:" + RunFolder.redirect(location);
    }
}
