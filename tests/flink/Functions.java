import java.util.TreeSet;
import org.apache.calcite.sql.SqlFunction;
import org.apache.flink.table.module.CoreModule;
import org.apache.flink.table.planner.functions.sql.FlinkSqlOperatorTable;

/** Prints the built-in functions of SQL. Needs the jars of Flink and its planner. */
public class Functions {
    public static void main(String[] none) {
        var names = new TreeSet<String>();
        for (String name : CoreModule.INSTANCE.listFunctions()) {
            // The other definitions are methods of the Table API, such as `lowerCase`.
            if (name.equals(name.toUpperCase())) names.add(name);
        }
        for (boolean isBatch : new boolean[] {false, true}) {
            for (var operator : FlinkSqlOperatorTable.instance(isBatch).getOperatorList()) {
                if (operator instanceof SqlFunction)
                    names.add(operator.getName().toUpperCase());
            }
        }
        names.stream().filter(name -> name.matches("\\w+")).forEach(System.out::println);
    }
}
